package writfile

import (
	"fmt"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/signedop"
)

// CheckSameDocument returns an error if the service's answer for a writ's nonce is about another document, or if it reports a
// success without saying of which. recorded is the answer's payload_sha256. A nil writ means that the user gave an id.
func CheckSameDocument(c *console.Console, writ *signedop.Unverified, recorded string, succeeded bool) error {
	switch {
	case writ == nil, recorded == writ.Digest().String():
		return nil
	case recorded != "":
		c.PrintError(fmt.Errorf("this writ hasn't run: its nonce is on record for another document. "+
			"writ status %.8s shows that one, and writ refusals lists refused writs", string(writ.Nonce())))
		return console.ExitWith(console.ExitRefused)
	case succeeded:
		return fmt.Errorf("a writ with this nonce has succeeded, but the service is too old to say whether it was this one. "+
			"Upgrade the service, or compare the file with writ ops show %.8s", string(writ.Nonce()))
	}
	return nil
}
