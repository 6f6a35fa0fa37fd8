package console

import (
	"strings"

	"github.com/skip2/go-qrcode"
)

// QRText draws a QR code. Its light parts are the text, so without colours it needs a dark terminal.
func QRText(link string, coloured bool) (string, error) {
	code, err := qrcode.New(link, qrcode.Low)
	if err != nil {
		return "", err
	}
	text := code.ToSmallString(false)
	if coloured {
		text = "\x1b[97;40m" + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\x1b[0m\n\x1b[97;40m") + "\x1b[0m\n"
	}
	return text, nil
}
