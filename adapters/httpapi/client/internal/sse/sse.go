// Package sse parses the server-sent events of the service.
package sse

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
)

// maxMessageBytes bounds one server-sent event: the largest event in JSON, and its frame.
const maxMessageBytes = eventstore.MaxEventBytes + 64<<10

var errLongMessage = fmt.Errorf("read the stream: an event has more than %d bytes, so writ didn't send it", maxMessageBytes)

// ErrLost means that the stream has ended or broken off. The caller can connect again.
var ErrLost = errors.New("the connection was lost")

// A Message is one server-sent event.
type Message struct{ Name, ID, Data string }

// ReadMessages parses a stream of server-sent events. It drops an incomplete event at the end.
func ReadMessages(r io.Reader, take func(Message) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 64<<10), maxMessageBytes)
	lines.Split(wholeLines)

	var m Message
	var data strings.Builder
	for lines.Scan() {
		line := lines.Text()
		if line == "" {
			m.Data = data.String()
			data.Reset()
			if err := take(m); err != nil {
				return err
			}
			m = Message{}
			continue
		}

		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			m.Name = value
		case "id":
			m.ID = value
		case "data":
			data.WriteString(value) // the service sends one line of it
		}
		if data.Len() > maxMessageBytes {
			return errLongMessage
		}
	}

	err := lines.Err()
	if errors.Is(err, bufio.ErrTooLong) {
		return errLongMessage
	}
	err = cmp.Or(err, io.ErrUnexpectedEOF)
	return fmt.Errorf("%w: %w", ErrLost, err)
}

// wholeLines is bufio.ScanLines without an incomplete last line.
func wholeLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	advance, line, err = bufio.ScanLines(data, false)
	if advance == 0 && atEOF {
		advance = len(data)
	}
	return advance, line, err
}
