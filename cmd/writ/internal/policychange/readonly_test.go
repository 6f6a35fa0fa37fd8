//go:build slow || long

package policychange

import (
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

func TestReadOnlyPolicyComesWithAdvice(t *testing.T) {
	err := explainReadOnly(files.Error("write in", "/etc/writ", syscall.EROFS), "/etc/writ/policy.yaml")
	if !strings.Contains(err.Error(), "site/policy.yaml") || !strings.Contains(err.Error(), "writ token create NAME --web") {
		t.Errorf("got %v", err)
	}
}
