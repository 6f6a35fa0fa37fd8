// Package docs has no code, and keeps a released import path. The tests of the manual are in internal/manual.
package docs
