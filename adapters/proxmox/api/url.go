package api

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

const apiRoot = "/api2/json"

// parseBase returns the URL of the API's root for a configured address.
func parseBase(field, raw string) (*url.URL, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, FieldError(field, "not a URL, such as https://pve1.example:8006") // not shown: it may hold a password
	}
	hasExtraParts := u.User != nil || u.RawQuery != "" || u.Fragment != ""
	if u.Host == "" || hasExtraParts {
		return nil, FieldError(field, "%q is not the URL of a node, such as https://pve1.example:8006", Clip(u.Redacted()))
	}
	switch p := strings.TrimSuffix(u.Path, "/"); p {
	case "", apiRoot:
	default:
		return nil, FieldError(field, "the path %q is not part of the Proxmox VE API: leave it out", Clip(p))
	}
	switch {
	case u.Scheme == "https":
	case u.Scheme == "http" && isLoopback(u.Hostname()):
	default:
		return nil, FieldError(field, "%q is not https, which the token's secret requires", Clip(raw))
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: apiRoot}, nil
}

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// ConfigError is an error in a field of the configuration.
type ConfigError struct {
	// Field is the field's name in Go. The caller replaces it by the name that people use.
	Field string
	Why   error
}

func (e *ConfigError) Error() string { return e.Field + ": " + e.Why.Error() }

func (e *ConfigError) Unwrap() error { return e.Why }

// FieldError makes a ConfigError.
func FieldError(field, format string, args ...any) error {
	return &ConfigError{field, fmt.Errorf(format, args...)}
}

// FormatVMID returns a VMID as text.
func FormatVMID(vmid int) string { return strconv.Itoa(vmid) }

// GuestPath returns a guest's path. Its node and type must be checked.
func GuestPath(node string, g op.Guest) string {
	return "/nodes/" + url.PathEscape(node) + "/" + string(g.Type) + "/" + FormatVMID(g.VMID)
}

// TokensPath returns the path of a user's tokens.
func TokensPath(user string) string { return "/access/users/" + url.PathEscape(user) + "/token" }
