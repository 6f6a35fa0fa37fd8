// Package policyfile reads policy files, and reports problems with their lines.
package policyfile

import (
	"errors"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/strictyaml"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A File is a parsed policy file.
type File struct {
	Path     string
	Document gate.PolicyDocument
	Source   op.Digest // of the file's bytes

	yaml *strictyaml.File
}

// Read parses a policy file. Compile finds further problems.
func Read(path string) (*File, error) {
	p := &File{Path: path}
	y, err := strictyaml.Read(path, &p.Document)
	if err != nil {
		return nil, err
	}
	p.yaml, p.Source = y, y.Source
	normalizeTimes(&p.Document)
	return p, nil
}

// Parse parses the text of a policy file. path is for errors.
func Parse(path string, text []byte) (*File, error) {
	p := &File{Path: path}
	var err error
	p.yaml, err = strictyaml.Parse(path, text, &p.Document)
	normalizeTimes(&p.Document)
	return p, err
}

// Compile makes the policy usable, under a serial. The error lists every problem with its line.
func (p *File) Compile(serial uint64) (*gate.Policy, error) {
	policy, err := gate.Compile(p.Document, serial)
	if err != nil {
		return nil, p.Explain(err)
	}
	return policy, nil
}

// A ProblemsError lists a policy's problems with their lines.
type ProblemsError struct{ Problems []*strictyaml.Error }

func (e *ProblemsError) Error() string {
	lines := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		lines[i] = p.Error()
	}
	return strings.Join(lines, "\n")
}

// Explain adds the file's lines to the problems of a policy. It returns other errors unchanged.
func (p *File) Explain(err error) error {
	var bad *gate.PolicyError
	if !errors.As(err, &bad) {
		return err
	}
	out := &ProblemsError{}
	for _, problem := range bad.Problems {
		out.Problems = append(out.Problems, &strictyaml.Error{Path: p.Path, Line: p.yaml.LineOf(problem.Path), Why: problem.String()})
	}
	return out
}

// InForce returns the policy in a file, or nil if it is invalid.
func InForce(path string) *gate.Policy {
	file, err := Read(path)
	if err != nil {
		return nil
	}
	policy, err := file.Compile(1)
	if err != nil {
		return nil
	}
	return policy
}
