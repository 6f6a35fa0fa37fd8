package restore

import "github.com/writ-pve/writ/domain/internal/trace"

// RevokedCallers returns the op.CallerRevoked.Tag of each revocation that has a trace among the credentials.
func RevokedCallers(credentials []string) (tags []string) {
	for _, credential := range credentials {
		if t, _ := trace.Parse(credential); t.Caller != "" {
			tags = append(tags, t.Caller)
		}
	}
	return tags
}
