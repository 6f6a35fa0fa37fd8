//go:build !linux

package durable

import "errors"

func renameExclusively(string, string) error { return errors.ErrUnsupported }
