//go:build slow || long

package console

import (
	"fmt"
	"strings"
	"testing"
)

type screen struct {
	strings.Builder

	columns int
}

func (s *screen) Columns() int { return s.columns }

func TestTableFitsTheTerminal(t *testing.T) {
	const text = "ID\tTARGET\tREASON\n6f1c9a0e…\tqemu 105 (web-3)\tretire it, as the new shop has been live for a month\n" +
		"7a2b0c1d…\tlxc 106\tSHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq2t3w5u0pDd9yTg1O1jA\n"
	for width, want := range map[int]string{
		0: `ID         TARGET            REASON
6f1c9a0e…  qemu 105 (web-3)  retire it, as the new shop has been live for a month
7a2b0c1d…  lxc 106           SHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq2t3w5u0pDd9yTg1O1jA
`,
		60: `ID         TARGET            REASON
6f1c9a0e…  qemu 105 (web-3)  retire it, as the new shop has
                             been live for a month
7a2b0c1d…  lxc 106           SHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq
                             2t3w5u0pDd9yTg1O1jA
`,
		40: `ID         TARGET
    REASON
6f1c9a0e…  qemu 105 (web-3)
    retire it, as the new shop has been
    live for a month
7a2b0c1d…  lxc 106
    SHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq2t3w5
    u0pDd9yTg1O1jA
`,
	} {
		out := screen{columns: width}
		table := NewTable(&out)
		if _, err := table.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		if err := table.Flush(); err != nil {
			t.Fatal(err)
		}
		if out.String() != want {
			t.Errorf("%d columns: got\n%s\nwant\n%s", width, out.String(), want)
		}
	}
}

func TestOutputForPeopleHasNoRawTimes(t *testing.T) {
	moveToCalifornia(t)
	const raw, plain = "2027-01-25T16:28:01Z", "2027-01-25 08:28:01 PST"
	var out strings.Builder
	table := NewTable(&out)
	fmt.Fprint(table, "AT\tWHAT\n"+raw+"\tx\n")
	_ = table.Flush()
	Paragraph(&out, raw)
	fmt.Fprintln(SafeWriter{W: &out}, raw)
	if want := "AT                       WHAT\n" + plain + "  x\n" + plain + "\n" + plain + "\n"; out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}
