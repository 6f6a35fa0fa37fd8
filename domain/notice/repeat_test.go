package notice

import (
	"fmt"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestOnlyFailureWithSameCauseIsQuiet(t *testing.T) {
	for _, c := range []struct {
		message, first, second string
		quiet                  bool
	}{
		{"storage '%s' is not online", "nfs1", "nfs2", false},
		{"node %s is offline", "pve1", "pve2", false},
		{"volume %s is in use", "local:100/vm-100-disk-0.raw", "local:100/vm-100-disk-1.raw", false},
		{"the program's executor: status %s", "503", "403", false},
		{"launch as launch@pve!%s: 403", "w-0123456789abcdef-1", "w-0123456789abcdef-2", true},
		{"POST /access/users/launch@pve/token/%s: 500", "w-0123456789abcdef-1", "w-0123456789abcdef-2", true},
		{"task %s has failed", "UPID:pve1:00000A01:qmdestroy:", "UPID:pve1:00000B02:qmdestroy:", true},
		{"read tcp 192.0.2.1:%s->192.0.2.2:8006: connection reset", "40001", "51234", true},
		{"the last look took %s, 6s are allowed", "7.25s", "1m3s", true},
		{"current time %s is after the certificate's end", "2026-11-23T23:59:00Z", "2026-11-24T00:01:30Z", true},
		{"unable to open file '100.conf.tmp.%s'", "981", "12045", true},
	} {
		failure := func(part string) *op.Failed {
			return &op.Failed{Kind: op.KindInterrupted, Effect: op.EffectNone, Message: fmt.Sprintf(c.message, part)}
		}
		if got := AfterFailure(new(Notice), failure(c.second), failure(c.first)).failedBefore; got != c.quiet {
			t.Errorf("%+v: the second notice is quiet: %v", c, got)
		}
	}
}

func TestRepeatedFailureWithEffectReachesPeople(t *testing.T) {
	previous := op.Failed{Kind: op.KindInterrupted, Effect: op.EffectNone, Message: "no space left"}
	for effect, want := range map[op.Effect]bool{op.EffectNone: false, op.EffectPartial: true, op.EffectUnknown: true} {
		failure := previous
		failure.Effect = effect

		n := AfterFailure(&Notice{Kind: OpFailed}, &failure, &previous)
		if got := (Recipient{}).wants(*n); got != want {
			t.Errorf("effect %s: people get the notice: %t, want %t", effect, got, want)
		}
	}
}
