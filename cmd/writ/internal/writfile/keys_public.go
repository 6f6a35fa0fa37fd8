package writfile

import (
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/signedop"
)

// ReadPublicKey parses a public key or reads its file.
func ReadPublicKey(given string) (line string, key signedop.Key, err error) {
	if line = strings.TrimSpace(given); !IsKeyLine(line) {
		if line, err = files.ReadPublicKey(given); err != nil {
			return "", key, err
		}
	}
	key, err = signedop.ParseKey(line, signedop.SSH)
	return line, key, err
}

// IsKeyLine reports whether the text is a public key instead of a file name.
func IsKeyLine(key string) bool {
	kind, rest, _ := strings.Cut(key, " ")
	return rest != "" && (strings.HasPrefix(kind, "ssh-") || strings.HasPrefix(kind, "sk-"))
}
