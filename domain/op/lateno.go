package op

const (
	// LateNoPrefix and an op's nonce make the name of the stream of its late noes.
	LateNoPrefix = "no-"
	// TypeLateNo is the type of LateNo.
	TypeLateNo = "OpDeclinedLate"
)

// NoFurtherAttempt is the answer to a caller whose LateNo is on record.
const NoFurtherAttempt = "This attempt can't be stopped, but no other will follow"

// A LateNo is a keep, a decline, a void or a Stop that came after an attempt was announced. That attempt goes on, but no attempt that is
// claimed after this event is ever announced. It also records a no to an op that is spent without success, because a tool can repeat its
// call as a new op.
//
// It can't be in the op's own stream: the running job appends there at exact revisions, and a spent op takes no further event.
type LateNo struct {
	Header // of the newest attempt, if there is one

	By     string `json:"by"` // the caller
	Reason string `json:"reason"`
}

// Type returns TypeLateNo.
func (*LateNo) Type() string { return TypeLateNo }

// LateNoStream returns the name of the stream of an op's late noes.
func LateNoStream(n Nonce) string { return LateNoPrefix + string(n) }

// MayHaveLateNo reports whether the op isn't keyless, and is spent or has had an announced attempt.
func (o *Op) MayHaveLateNo() bool { return (len(o.Launches) > 0 || o.Spent()) && !o.Keyless() }
