package files

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/internal/textfile"
)

const maxPublicKeyBytes = 64 << 10

// ReadPublicKey returns a public SSH key as the line of a .pub file. It converts the files that PuTTYgen (RFC 4716) and OpenSSL
// write. Any other text is returned as it is, for the caller to parse.
func ReadPublicKey(path string) (string, error) {
	data, err := ReadText(path, maxPublicKeyBytes)
	if err != nil {
		return "", err
	}
	text := strings.TrimSpace(string(data))
	var key ssh.PublicKey
	var comment string
	switch {
	case strings.HasPrefix(text, "PuTTY-User-Key-File-"):
		return "", fmt.Errorf("%s is a private key of PuTTY, which must stay with its owner: use PuTTYgen's \"Save public key\"", path)
	case strings.Count(text, ssh2Begin)+strings.Count(text, pemBegin) != 1:
		return text, nil
	case strings.Contains(text, ssh2Begin):
		key, comment, err = parseSSH2(text)
	default:
		key, err = parsePEMKey(data)
	}
	if err != nil {
		return "", fmt.Errorf("%s: the public key is damaged or cut off: copy all of it, from BEGIN to END", path)
	}
	return strings.TrimSpace(strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))) + " " + comment), nil
}

const (
	ssh2Begin = "---- BEGIN SSH2 PUBLIC KEY ----"
	ssh2End   = "---- END SSH2 PUBLIC KEY ----"
	pemBegin  = "-----BEGIN PUBLIC KEY-----"
)

// parseSSH2 parses RFC 4716. Headers have a colon, and a backslash continues them on the next line.
func parseSSH2(text string) (key ssh.PublicKey, comment string, err error) {
	_, text, _ = strings.Cut(text, ssh2Begin)
	text, _, _ = strings.Cut(text, ssh2End)
	var body strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		name, value, isHeader := strings.Cut(strings.Trim(line, " \t\n>"), ":") // mails indent and quote
		if !isHeader {
			body.WriteString(name)
		} else if strings.EqualFold(name, "Comment") {
			comment = strings.Trim(value, " \"")
		}
	}
	wire, err := base64.StdEncoding.DecodeString(body.String())
	if err != nil {
		return nil, "", err
	}
	key, err = ssh.ParsePublicKey(wire)
	return key, comment, err
}

func parsePEMKey(data []byte) (ssh.PublicKey, error) {
	var der []byte
	if block, _ := pem.Decode(textfile.FirstPEM(data)); block != nil {
		der = block.Bytes
	}
	key, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		return nil, err
	}
	return ssh.NewPublicKey(key)
}
