package config

import (
	"errors"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// This file reads policy files, and reports problems with their lines.

// A PolicyFile is a parsed policy file.
type PolicyFile struct {
	Path     string
	Document gate.PolicyDocument
	Source   op.Digest // of the file's bytes

	yaml *files.YAMLFile
}

// ReadPolicy parses a policy file. Compile finds further problems.
func ReadPolicy(path string) (*PolicyFile, error) {
	p := &PolicyFile{Path: path}
	y, err := files.ReadYAML(path, &p.Document)
	if err != nil {
		return nil, err
	}
	p.yaml, p.Source = y, y.Source
	normalizeTimes(&p.Document)
	return p, nil
}

// ParsePolicy parses the text of a policy file. path is for errors.
func ParsePolicy(path string, text []byte) (*PolicyFile, error) {
	p := &PolicyFile{Path: path}
	var err error
	p.yaml, err = files.ParseYAML(path, text, &p.Document)
	normalizeTimes(&p.Document)
	return p, err
}

// Compile makes the policy usable, under a serial. The error lists every problem with its line.
func (p *PolicyFile) Compile(serial uint64) (*gate.Policy, error) {
	policy, err := gate.Compile(p.Document, serial)
	if err != nil {
		return nil, p.Explain(err)
	}
	return policy, nil
}

// A ProblemsError lists a policy's problems with their lines.
type ProblemsError struct{ Problems []*files.YAMLError }

func (e *ProblemsError) Error() string {
	lines := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		lines[i] = p.Error()
	}
	return strings.Join(lines, "\n")
}

// Explain adds the file's lines to the problems of a policy. It returns other errors unchanged.
func (p *PolicyFile) Explain(err error) error {
	var bad *gate.PolicyError
	if !errors.As(err, &bad) {
		return err
	}
	out := &ProblemsError{}
	for _, problem := range bad.Problems {
		out.Problems = append(out.Problems, &files.YAMLError{Path: p.Path, Line: p.yaml.LineOf(problem.Path), Why: problem.String()})
	}
	return out
}

// CompilePolicy reads a policy file and compiles it.
func CompilePolicy(path string) (*gate.Policy, error) {
	file, err := ReadPolicy(path)
	if err != nil {
		return nil, err
	}
	return file.Compile(1)
}

// PolicyOrNil returns the policy in a file, or nil if it is invalid.
func PolicyOrNil(path string) *gate.Policy {
	policy, _ := CompilePolicy(path)
	return policy
}

// normalizeTimes rewrites the times of keys in the one form that the gate accepts. So the ledger, and the policy's digest,
// only have that form. The gate reports invalid times.
func normalizeTimes(d *gate.PolicyDocument) {
	for _, person := range d.People {
		for i := range person.Keys {
			k := &person.Keys[i]
			k.NotBefore = inUTC(k.NotBefore)
			k.NotAfter = inUTC(k.NotAfter)
			k.RevokedAt = inUTC(k.RevokedAt)
		}
	}
}

func inUTC(text string) string {
	t, ok := gate.ParseTime(text)
	if !ok {
		return text
	}
	return t.Format(time.RFC3339Nano)
}
