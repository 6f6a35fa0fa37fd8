package route

import (
	"net/http"
	"time"
)

// WriteTimeout limits how long a response takes, because slow clients hold slots that others need. Streams have their own
// limits.
const WriteTimeout = 30 * time.Second

// A Recorder records the status of a response, and limits how long writing it takes.
type Recorder struct {
	http.ResponseWriter

	Status    int
	Caller    string
	Operation string // method and path, as registered
	Release   func() // releases the request's slot; idempotent
	// Admit may reject the request once its caller is known; optional.
	Admit func(Caller) *Problem

	conn      *Conn
	admitted  bool // the response holds an unauthenticated slot; see Conn.BeginAnonymous
	streaming bool // the response sets its own deadlines
}

// NewRecorder returns the recorder for one response.
func NewRecorder(w http.ResponseWriter, r *http.Request) *Recorder {
	return &Recorder{ResponseWriter: w, Operation: "other", conn: ConnOf(r.Context()), Release: func() {}}
}

// Throttle delays unauthenticated clients that send many requests.
func (o *Recorder) Throttle(r *http.Request) {
	if o.admitted {
		o.conn.ThrottleAnonymous(o.ResponseWriter, r)
	}
}

// End must be called after the response is sent.
func (o *Recorder) End() {
	if o.admitted {
		o.conn.EndAnonymous()
	}
}

// WriteHeader implements http.ResponseWriter.
func (o *Recorder) WriteHeader(status int) {
	o.begin(status)
	o.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (o *Recorder) Write(b []byte) (int, error) {
	o.begin(http.StatusOK)
	return o.ResponseWriter.Write(b)
}

func (o *Recorder) begin(status int) {
	if o.Status != 0 {
		return
	}
	o.Status = status
	if o.Caller == "" {
		// Unauthenticated responses are quick, unless the client reads slowly. They don't use the slots of authenticated
		// callers.
		o.Release()
		o.admitted = o.conn.BeginAnonymous()
		if !o.admitted {
			panic(http.ErrAbortHandler)
		}
	}
	if !o.streaming {
		// If this fails, as in tests, the server's own deadline applies.
		_ = http.NewResponseController(o.ResponseWriter).SetWriteDeadline(time.Now().Add(WriteTimeout))
	}
}

// Unwrap lets http.ResponseController reach the connection.
func (o *Recorder) Unwrap() http.ResponseWriter { return o.ResponseWriter }

// admitCaller records the authenticated caller, unless there is no room for its request.
func admitCaller(w http.ResponseWriter, caller Caller) *Problem {
	o, ok := w.(*Recorder)
	if !ok {
		return nil
	}
	if o.Admit != nil {
		if p := o.Admit(caller); p != nil {
			return p // it stays anonymous, so that a flood is throttled and doesn't fill the log
		}
	}

	o.Caller = caller.Name
	o.conn.MarkKnown()
	return nil
}

// RecordStreaming marks a response that sets its own deadlines, and releases the request's slot.
func RecordStreaming(w http.ResponseWriter) {
	if o, ok := w.(*Recorder); ok {
		o.streaming = true
		o.Release()
	}
}
