package class_test

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// mayNameHostCall lists the files and folders that may name the class host-call, with the reason. All other code asks the
// class's description.
var mayNameHostCall = map[string]string{
	"domain/class/hostcall.go":               "describes the class",
	"domain/op/class.go":                     "declares its name",
	"domain/gate/hostcall.go":                "names it in messages about policies",
	"domain/gate/powers_words.go":            "names it in sentences about powers",
	"adapters/gateway/call/hostcall.go":      "makes such ops",
	"adapters/proxmox/executor/executor.go":  "registers its executor",
	"cmd/writ/internal/ownerrole/edit.go":    "writes a rule for it",
	"cmd/writ/internal/cli/doctor/policy.go": "names it in a warning about the policy",
	"cmd/writ/e2e/":                          "makes such ops for tests",
	"projections/audit/":                     "doesn't use the descriptions, on purpose",
}

// hostCallName matches the constant and its value. The tracer's method HostCall is something else.
var hostCallName = regexp.MustCompile(`\bop\.HostCall\b|[ =(,{]HostCall\b|"host-call"`)

func TestOnlyListedPlacesNameHostCall(t *testing.T) {
	t.Parallel()
	repository := os.DirFS("../..")
	needed := make(map[string]bool)
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(repository, path)
		if err != nil || !namesHostCall(source) {
			return err
		}
		for place := range mayNameHostCall {
			if strings.HasPrefix(path, place) {
				needed[place] = true
				return nil
			}
		}
		t.Errorf("%s names the class host-call: ask class.Description what is different about it", path)
		return nil
	}
	for _, folder := range []string{"adapters", "cmd", "domain", "internal", "projections"} {
		if err := fs.WalkDir(repository, folder, check); err != nil {
			t.Fatal(err)
		}
	}
	for place, reason := range mayNameHostCall {
		if !needed[place] {
			t.Errorf("%s (%s) no longer names the class: remove it from the list", place, reason)
		}
	}
}

// namesHostCall searches Go source, except for its comments.
func namesHostCall(source []byte) bool {
	text := string(source)
	if !strings.Contains(text, "HostCall") && !strings.Contains(text, "host-call") {
		return false
	}
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	var code strings.Builder
	for {
		_, kind, literal := s.Scan()
		switch {
		case kind == token.EOF:
			return hostCallName.MatchString(code.String())
		case kind.IsOperator():
			code.WriteString(kind.String())
		case kind.IsKeyword():
			code.WriteString(" " + literal + " ")
		default:
			code.WriteString(literal)
		}
	}
}
