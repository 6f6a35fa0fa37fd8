package ledger

import "crypto/x509"

// Certificate returns the certificate on which connections to the database depend, and which expires first. It is nil for an
// embedded ledger, and without TLS.
func (l *Ledger) Certificate() *x509.Certificate {
	if database, ok := l.Store.(interface{ Certificate() *x509.Certificate }); ok {
		return database.Certificate()
	}
	return nil
}
