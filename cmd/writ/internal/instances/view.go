package instances

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/op"
)

// answerTime is how long the others may take to answer a start.
const answerTime = 15 * time.Second

// A View is what an instance knows about the others at one moment. It is never changed.
type View struct {
	own    op.InstanceReported // without phase and time
	roster roster
	peers  []sighting
	lease  time.Duration

	began       time.Time // when this process started
	readAt      time.Time // when the ledger last answered
	betterSince time.Time // since when standbyIsBetter has been true; zero if it is false
}

// anyRunning reports whether another instance is running and meets a condition.
func (v *View) anyRunning(now time.Time, meets func(sighting) bool) bool {
	return slices.ContainsFunc(v.peers, func(s sighting) bool { return s.runs(now) && meets(s) })
}

// HasCompany reports whether another instance is running.
func (v *View) HasCompany(now time.Time) bool {
	return v.anyRunning(now, func(sighting) bool { return true })
}

// AnyLacksHost reports whether this instance or another running one can't use the host.
func (v *View) AnyLacksHost(now time.Time) bool {
	return v.own.Problem == op.InstanceLacksHost || v.anyRunning(now, func(s sighting) bool { return s.Problem == op.InstanceLacksHost })
}

// IsCutOff reports whether the ledger hasn't answered for a lease. Another instance may then have taken over unnoticed.
func (v *View) IsCutOff(now time.Time) bool { return now.Sub(v.readAt) > v.lease }

// standbyIsBetter reports whether this instance can't use the host, and another one has no problem.
func (v *View) standbyIsBetter(now time.Time) bool {
	return v.own.Problem == op.InstanceLacksHost && v.anyRunning(now, func(s sighting) bool { return s.Problem == "" })
}

// GivesWay reports whether this instance should leave the lead to another one. leader is the present leader, which may be this
// instance.
//
// The other one must have been better for a whole lease. If the host fails or returns for all instances, they notice within
// less time, so the lead stays where it is.
//
// A standby only gives way if the leader can't use the host either. Two such instances would otherwise pass the lead back and
// forth. The silence of any other leader means that it has died, and people need a leader for their keeps.
func (v *View) GivesWay(leader string, now time.Time) bool {
	if v.betterSince.IsZero() || now.Sub(v.betterSince) < v.lease {
		return false
	}
	return leader == v.own.Instance || v.anyRunning(now, func(s sighting) bool {
		return s.Instance == leader && s.Problem == op.InstanceLacksHost
	})
}

// Attention lists the instances that couldn't take this one's place.
func (v *View) Attention(now time.Time) (all []attention.Entry) {
	for _, s := range v.peers {
		peer := attention.Peer{Report: s.InstanceReported, Runs: s.runs(now)}
		mayStillAnswer := s.Phase != op.InstanceStopped && now.Sub(v.began) < answerTime
		if !peer.Runs && mayStillAnswer {
			continue
		}

		peer.SharesName = s.Instance == v.own.Instance || v.anyRunning(now, func(other sighting) bool {
			return other.Instance == s.Instance && other.Process != s.Process
		})
		for _, e := range attention.OfPeer(peer, v.own.Digests) {
			if !slices.ContainsFunc(all, func(listed attention.Entry) bool { return listed.Subject == e.Subject }) {
				all = append(all, e)
			}
		}
	}
	return all
}

// OtherGateways names the other instances whose gateways may have recorded changes since a time. That includes forgotten ones,
// but not an instance that has always been alone, which is this one under an earlier name.
func (v *View) OtherGateways(since, now time.Time) []string {
	return namesOf(slices.DeleteFunc(v.roster.all(), func(s sighting) bool {
		isOther := s.Instance != v.own.Instance && (s.live || len(s.Peers) > 0)
		ranSince := s.runs(now) || s.heard.Add(ReportEvery).After(since)
		return !s.Gateway || !isOther || !ranSince
	}))
}
