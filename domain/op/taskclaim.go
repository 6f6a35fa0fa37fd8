package op

import "time"

// TypeUPIDAdopted is the type of the event in UPIDStream.
const TypeUPIDAdopted = "UpidAdopted"

// UPIDStream returns the stream in which an operation claims a task. The claim is appended at no stream, so only one
// operation can succeed.
func UPIDStream(upid string) string { return "upid-" + DigestOf([]byte(upid)).String() }

// UPIDAdopted assigns a task to an attempt permanently.
type UPIDAdopted struct {
	UPID     string    `json:"upid"`
	OpID     string    `json:"op_id"`
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
}
