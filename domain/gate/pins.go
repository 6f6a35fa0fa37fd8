package gate

// A pin can outlive its guest and that guest's request, so it has no document. The engine reads the guest's stream at the op's second
// look, and sets no pin once the guest has left the recycle bin.

// authenticatePin checks an op that sets or lifts the temporary protection of a backup.
func (p *Policy) authenticatePin(s Submission) (*Authenticated, Decision) {
	if !s.Pinning {
		return nil, p.refuse(NotPermitted, cannotBeSubmitted(s.Intent.Class))
	}
	if err := s.Intent.Check(); err != nil {
		return nil, p.refuse(Malformed, "intent."+err.Error())
	}
	return &Authenticated{intent: s.Intent, caller: s.Caller, pinning: true}, Decision{}
}

// permitPin allows such an op under every policy, because a pin must also end after people have dropped the rule with undo.
func (p *Policy) permitPin() Decision {
	const detail = "the recycle bin protects the earlier backups of its guests while they wait"
	return Decision{Reason: Benign, Detail: detail, PolicySerial: p.Serial(), permitted: true}
}
