package config

import (
	"net"
	"net/url"
	"strconv"
)

// HostOf returns the name in a URL, or "".
func HostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// ParseWithin checks the guest in which the service runs. It returns "" for none.
func ParseWithin(typed string) (string, error) {
	if typed == "none" {
		return "", nil
	}
	return typed, new(GuestRef).UnmarshalText([]byte(typed))
}

// IsFree reports whether this machine can listen on a port of an address.
func IsFree(host string, port int) bool {
	l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port))) //nolint:noctx // closed at once
	return err == nil && l.Close() == nil
}
