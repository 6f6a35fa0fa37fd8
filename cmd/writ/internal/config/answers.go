package config

import (
	"context"
	"net"
	"net/url"
	"strconv"

	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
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
	l, err := localenv.Listen(context.Background(), "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	return err == nil && l.Close() == nil
}
