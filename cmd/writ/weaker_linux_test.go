package main

import "testing"

func TestPolicyChangeNamesTheStandingOrderThatItRevives(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	s.do("setup --yes --recycle-bin 20d", 0, "standing orders will end")
	s.do("status", 1, "The standing order for root@pam has ended")
	s.do("setup --yes --recycle-bin 14d", 0, "of root@pam allows more: it had ended", "writ standing void")
}

func TestSignersOfAnUnfreezeSeeItsGuests(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	s.clicksRemove("100")
	s.do("freeze --reason strange", 0)
	const guest = "(web-1) on pve1, removed by root@pam"
	s.do("sign --config "+s.conf.Source+" --unfreeze 1 --role owner --requested-by alice --reason over --unsigned --out end", 0, guest)
	s.do("cosign end --yes --key key", 0, guest)
}

func TestPolicyChangeNamesTheGuestsThatItMayRelease(t *testing.T) {
	s := newLonelySite(t)
	s.clicksRemove("100")
	key, _ := newKeyPair(t)
	s.do("people add-key alice "+key+".pub --yes", 0, "(web-1) on pve1: if earlier approvals are enough")
}
