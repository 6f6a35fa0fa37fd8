package op

// A No cancels an order. It is a keep, a decline or a void on its way to the ledger.
type No struct {
	By     string // a caller, or a part of the service
	Reason string
	// Own means that the service has decided it, even if By names a caller. It then leaves no [LateNo], and spares a tool's repeats.
	Own bool
	// RecordOnly means that its caller doesn't wait for the host: neither for a running attempt, nor for a kept guest to lose its marks.
	RecordOnly bool
}
