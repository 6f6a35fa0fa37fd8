package gateway

import "net/http"

// onRefusal returns a writer for which ReplyError and noteRefusal call refused, before the client gets the response.
func onRefusal(w http.ResponseWriter, refused func(status int, text string)) http.ResponseWriter {
	return &refusalWriter{w, refused}
}

// noteRefusal reports a refusal without responding, such as that of a part of a call.
func noteRefusal(w http.ResponseWriter, status int, text string) {
	if o, ok := w.(*refusalWriter); ok {
		o.refused(status, text)
	}
}

type refusalWriter struct {
	http.ResponseWriter

	refused func(status int, text string)
}

// Unwrap lets http.ResponseController flush and hijack the connection.
func (o *refusalWriter) Unwrap() http.ResponseWriter { return o.ResponseWriter }

// withoutRefusalHook returns a writer for errors that refuse nothing.
func withoutRefusalHook(w http.ResponseWriter) http.ResponseWriter {
	if o, ok := w.(*refusalWriter); ok {
		return o.ResponseWriter
	}
	return w
}
