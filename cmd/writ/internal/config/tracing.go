package config

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/writ-pve/writ/adapters/tracing"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A Tracing configures traces of operations. The OTEL_ variables of OpenTelemetry override none of it.
type Tracing struct {
	// Endpoint is an OpenTelemetry collector that accepts OTLP over HTTP, such as
	// http://127.0.0.1:4318. Without it, there are no traces.
	Endpoint string `yaml:"endpoint"`
	// Sample is the fraction of operations that are traced, from 0 to 1.
	Sample float64 `yaml:"sample"`
	// HeadersFile holds headers for the collector, one per line, such as Authorization: Bearer …
	HeadersFile string `yaml:"headers_file"`
	// CAFile holds the collector's certificate authorities. Default: those of the system.
	CAFile string `yaml:"ca_file"`
}

const maxHeaders = 16 << 10

func (c *Config) checkTracing() *keyError {
	t := c.Tracing
	if t.Endpoint == "" {
		if t.HeadersFile != "" || t.CAFile != "" {
			return &keyError{
				"tracing.endpoint", "missing, and the other keys of tracing do nothing without it",
				"such as http://127.0.0.1:4318",
			}
		}
		return nil
	}

	if err := tracing.CheckEndpoint(t.Endpoint); err != nil {
		return &keyError{"tracing.endpoint", err.Error(), ""}
	}
	switch u, err := url.Parse(t.Endpoint); {
	case err != nil || u.Scheme == "https":
	case t.CAFile != "":
		return &keyError{"tracing.ca_file", "the endpoint is not https", "leave it out, or give an https endpoint"}
	case t.HeadersFile != "" && !onThisMachine(u.Hostname()):
		return &keyError{
			"tracing.endpoint", "the headers could be overheard, as it is not https",
			"give an https endpoint, or leave headers_file out",
		}
	}

	if !(t.Sample >= 0 && t.Sample <= 1) {
		return &keyError{"tracing.sample", strconv.FormatFloat(t.Sample, 'g', -1, 64) + " is not from 0 to 1", "0.1 traces one op in ten"}
	}
	return nil
}

func onThisMachine(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// Collector returns the configuration of the traces' exporter, or false if there is none.
func (c *Config) Collector() (tracing.Config, bool, error) {
	t := c.Tracing
	if t.Endpoint == "" {
		return tracing.Config{}, false, nil
	}
	conf := tracing.Config{Endpoint: t.Endpoint, Sample: t.Sample, Instance: c.Instance}
	var err error
	if conf.CAPEM, err = files.ReadCertificates(t.CAFile); err != nil {
		return conf, false, fmt.Errorf("tracing.ca_file: %w", err)
	}
	if conf.Headers, err = readHeaders(t.HeadersFile); err != nil {
		return conf, false, fmt.Errorf("tracing.headers_file: %w", err)
	}
	return conf, true, nil
}

// readHeaders reads one header per line, or none if the path is empty. Errors don't contain values.
func readHeaders(path string) (http.Header, error) {
	if path == "" {
		return nil, nil
	}
	text, err := files.ReadText(path, maxHeaders)
	if err != nil {
		return nil, err
	}
	all, n := http.Header{}, 0
	for line := range bytes.Lines(text) {
		n++
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		name, value, ok := strings.Cut(string(line), ":")
		value = strings.TrimSpace(value)
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("line %d is not a header such as Authorization: Bearer …", n)
		}
		all.Add(name, value)
	}
	return all, nil
}
