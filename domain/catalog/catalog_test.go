package catalog_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/op"
)

// The test finds constants such as TypeStarted, and methods Type that return a literal.
func TestEveryEventTypeHasOneRow(t *testing.T) {
	declaration := regexp.MustCompile(`(?:\b[tT]ype[A-Z]\w*(?: +\w+)? += |\) Type\(\) string \{\s*return )"([A-Z]\w+)"`)
	declared := make(map[string]string)
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, m := range declaration.FindAllSubmatch(source, -1) {
			declared[string(m[1])] = filepath.Join("domain", "catalog", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	types := catalog.Types()
	for typ, file := range declared {
		if !slices.Contains(types, typ) {
			t.Errorf("%s declares %s: add its row to domain/catalog/rows.go", file, typ)
		}
	}
	for i, typ := range types {
		if declared[typ] == "" {
			t.Errorf("%s has a row, but no constant Type… in domain", typ)
		}
		if slices.Index(types, typ) != i {
			t.Errorf("%s has two rows", typ)
		}
	}
}

func TestRowsDecodeTheirOwnType(t *testing.T) {
	for _, r := range catalog.Rows() {
		// The three events of notices share one struct, whose type depends on its members.
		if e, ok := r.New().(interface{ Type() string }); ok && e.Type() != r.Type && !strings.HasPrefix(r.Type, "Notice") {
			t.Errorf("the row of %s decodes events of type %s", r.Type, e.Type())
		}
	}
}

func TestDecodeIsStrict(t *testing.T) {
	if _, err := catalog.Decode("OpEchoed", []byte(`{}`)); !errors.Is(err, op.ErrUnknownEvent) {
		t.Errorf("unknown type: got %v", err)
	}
	for _, typ := range catalog.Types() {
		if _, err := catalog.Decode(typ, []byte(`{"secret":"x"}`)); err == nil {
			t.Errorf("%s: an unknown member is accepted", typ)
		}
	}
}

func TestWithheldMembers(t *testing.T) {
	const secret = "c2VjcmV0"
	var withheld []string
	for _, r := range catalog.Rows() {
		if r.Withheld == "" {
			continue
		}
		withheld = append(withheld, r.Type+"."+r.Withheld)
		e, err := catalog.Decode(r.Type, []byte(`{"`+r.Withheld+`":"`+secret+`"}`))
		if err != nil {
			t.Fatal(err)
		}
		line := e.Describe()
		if data, err := e.Redacted(); err != nil || strings.Contains(string(data)+line, secret) {
			t.Errorf("%s reveals %s: %s, %q, %v", r.Type, r.Withheld, data, line, err)
		}
	}
	for _, member := range []string{"OpStarted.envelope", "RequestApproved.signature", "NoticeGivenUp.why"} {
		if !slices.Contains(withheld, member) {
			t.Errorf("%s is no longer withheld", member)
		}
	}
}

// Envelopes and signatures are bytes, and a reader might be able to submit them.
func TestBytesAreWithheldOrKnownToBeHarmless(t *testing.T) {
	harmless := []string{
		"RequestMade.document", "RequestApproved.batch", "StandingUsed.document", // without signatures
		"StandingMade.envelope", "StandingUnfrozen.envelope", // already in effect
		"ResolutionSigned.envelope", // can only be completed by people who may settle the op
	}
	for _, r := range catalog.Rows() {
		for f := range reflect.TypeOf(r.New()).Elem().Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.Type == reflect.TypeFor[[]byte]() && name != r.Withheld && !slices.Contains(harmless, r.Type+"."+name) {
				t.Errorf("readers see %s.%s: withhold it in its row, or list it here", r.Type, name)
			}
		}
	}
}
