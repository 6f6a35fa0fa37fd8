//go:build !linux

package service

import "errors"

func forgetFiles(string) error { return errors.ErrUnsupported }
