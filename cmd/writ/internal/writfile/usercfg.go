package writfile

import (
	"fmt"
	"io"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// mostTokens is about how many tokens of attempts fit into the host's user.cfg, each with a line for its right.
const mostTokens = access.UserConfigStop / 400

// warnOfUserConfig warns if a standing order allows ops faster than the host can drop their tokens.
func warnOfUserConfig(w io.Writer, s signedop.StandingOrder) {
	ops := mostWithin(s, engine.BinCredentialLifetime)
	if ops <= mostTokens {
		return
	}
	fmt.Fprintf(w, "\n  Warning: this allows %d operations within %s. Each leaves a token in the host's /etc/pve/user.cfg,\n"+
		"  which has room for about %d. Beyond that, no operation starts until writ has removed some.\n"+
		"  To prevent that, lower the limit, or add one of at most %d an hour.\n",
		ops, text.DurationInWords(engine.BinCredentialLifetime), mostTokens, mostTokens/3)
}
