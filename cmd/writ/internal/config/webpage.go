package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
)

func (c *Config) checkPage() *keyError {
	if c.Serve.URL != "" {
		if bad := pageProblem("serve.url", c.Serve.URL); bad != nil {
			return bad
		}
	}
	for i, o := range c.Serve.AllowOrigins {
		at := fmt.Sprintf("serve.allow_origins[%d]", i)
		if bad := originProblem(at, o); bad != nil {
			return bad
		}
		if o == c.Serve.URL || slices.Contains(c.Serve.AllowOrigins[:i], o) {
			return &keyError{at, fmt.Sprintf("%q is allowed already", o), "leave it out"}
		}
	}
	if len(c.Serve.AllowOrigins) > 0 && !c.AuthenticatesCallers() {
		return &keyError{"serve.allow_origins", "given without tokens: such a page could do everything", "give tokens_file"}
	}
	return nil
}

const exampleURL = "such as https://writ.example.org"

// originProblem returns why an address isn't an origin in the form that browsers send, and what to
// do. Origins are compared byte by byte.
func originProblem(key, address string) *keyError {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"https", "http"}, u.Scheme) {
		return badAddress(key, address, "is not an address", exampleURL)
	}
	defaultPort := map[string]string{"https": ":443", "http": ":80"}[u.Scheme]
	origin := u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
	hasSuffix := strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != ""
	switch {
	case u.User != nil || hasSuffix:
		return badAddress(key, address, "has more than a host and a port", "write "+origin)
	case strings.ContainsFunc(origin, func(r rune) bool { return r > '~' }):
		return badAddress(key, address, "has non-ASCII letters", "write the host as browsers send it: it begins with xn--")
	case address != origin:
		return badAddress(key, address, "is not written as browsers send it", "write "+origin)
	}
	return nil
}

// pageProblem returns why passkeys don't work on a page at an address, and what to do.
func pageProblem(key, address string) *keyError {
	if bad := originProblem(key, address); bad != nil {
		return bad
	}
	u, err := url.Parse(address)
	if err != nil { // unreachable: originProblem has parsed it
		return badAddress(key, address, "is not an address", exampleURL)
	}
	host := u.Hostname()
	switch {
	case net.ParseIP(host) != nil || strings.Trim(host[strings.LastIndex(host, ".")+1:], "0123456789") == "":
		return badAddress(key, address, "is an IP address, for which browsers make no passkeys", "give the machine a name, "+exampleURL+
			"; on the machine itself use http://localhost and the port")
	case u.Scheme == "http" && host != "localhost":
		return badAddress(key, address, "is not encrypted, and browsers make no passkeys there", "use https; http only works on localhost")
	}
	return nil
}

func badAddress(key, address, why, hint string) *keyError {
	return &keyError{key, fmt.Sprintf("%q %s", address, why), hint}
}

// LinkedPage returns the web page's address for links, or "" if there is none.
func (s Serve) LinkedPage() string {
	if !s.Web {
		return ""
	}
	return s.URL
}

// PageURL returns the web page's address, or why there is none.
func (c *Config) PageURL() (string, error) {
	if !c.Serve.Web {
		return "", errors.New("serve.web is false, so there is no web page")
	}
	if c.Serve.URL != "" {
		return c.Serve.URL, nil
	}
	host, port, err := net.SplitHostPort(c.Listen)
	if err != nil || port == "0" || !onThisMachine(host) {
		return "", errors.New("serve.url: missing: give the address at which people find the web page, " + exampleURL)
	}
	scheme := "http"
	if c.TLS.CertFile != "" {
		scheme = "https"
	}
	return scheme + "://" + net.JoinHostPort("localhost", port), nil
}
