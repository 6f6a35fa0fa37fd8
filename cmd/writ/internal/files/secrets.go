package files

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/internal/textfile"
)

// ReadSecret reads a file with one secret on its first line. It strips line ends, but no spaces:
// passwords may end in one.
func ReadSecret(path string) ([]byte, error) {
	data, err := Read(path, textfile.MaxSecret)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("secret file %s: %w", path, err)
	}
	return oneLine(path, text)
}

func oneLine(path string, text []byte) ([]byte, error) {
	secret, rest, _ := bytes.Cut(text, []byte("\n"))
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return nil, fmt.Errorf("secret file %s: empty", path)
	case len(secret) == 0:
		return nil, fmt.Errorf("secret file %s: the first line is empty, the secret belongs there", path)
	case len(bytes.TrimSpace(rest)) > 0:
		return nil, fmt.Errorf("secret file %s: more than one line", path)
	}
	return secret, nil
}

// ReadToken reads a secret without spaces and invisible characters.
func ReadToken(path string) ([]byte, error) {
	secret, err := ReadSecret(path)
	if err != nil {
		return nil, err
	}
	token, err := textfile.DecodePlain(secret)
	if err != nil {
		return nil, fmt.Errorf("secret file %s: %w", path, err)
	}
	return bytes.TrimSpace(token), nil
}

// ReadPassphrases returns the possible passphrases in a file, the likeliest first. The key may have
// been encrypted with the file's exact bytes, and an editor may have added a space.
func ReadPassphrases(path string) ([][]byte, error) {
	data, err := Read(path, textfile.MaxSecret)
	if err != nil {
		return nil, err
	}
	var meanings [][]byte
	if text, err := textfile.Decode(data); err == nil {
		line, err := oneLine(path, text)
		if err != nil {
			return nil, err
		}
		meanings = append(meanings, line, bytes.TrimSpace(line))
	}
	asSaved := bytes.TrimRight(data, "\r\n")
	if len(asSaved) == 0 {
		return nil, fmt.Errorf("secret file %s: empty", path)
	}
	return append(meanings, asSaved), nil
}

// maxCertificates is larger than a system's bundle of authorities.
const maxCertificates = 1 << 20

// ReadCAs reads certificate authorities. It returns nil, for those of the system, if the path is empty.
func ReadCAs(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil //nolint:nilnil // crypto/tls uses the system's for nil
	}
	text, err := ReadCertificates(path)
	if err != nil {
		return nil, err
	}
	cas := x509.NewCertPool()
	cas.AppendCertsFromPEM(text)
	return cas, nil
}

// ReadCertificates reads the certificates of a file. An empty path has none.
func ReadCertificates(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	text, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	if !x509.NewCertPool().AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s holds no certificate in PEM form%s", path, otherForm(path, text))
	}
	return text, nil
}

// otherForm returns how to convert certificates from another format to PEM.
func otherForm(path string, data []byte) string {
	signedData := []byte{0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x07, 0x02} // PKCS #7 begins with it, after the length
	start := data[:min(len(data), 16)]
	switch {
	case bytes.Contains(data, []byte("-----BEGIN PKCS7-----")):
		return ": openssl pkcs7 -print_certs -in " + ShellQuote(path) + " -out NEW"
	case bytes.HasPrefix(data, []byte{0x30}) && bytes.Contains(start, signedData):
		return ": openssl pkcs7 -print_certs -inform DER -in " + ShellQuote(path) + " -out NEW"
	case bytes.HasPrefix(data, []byte{0x30}) && bytes.Contains(start, []byte{0x02, 0x01, 0x03, 0x30}): // PKCS #12, .pfx
		return ": openssl pkcs12 -in " + ShellQuote(path) + " -nodes -out NEW"
	}
	return ", with a line -----BEGIN CERTIFICATE-----"
}

// ReadKeyPair reads a certificate chain and its private key.
func ReadKeyPair(certificate, key string) (tls.Certificate, error) {
	chain, err := ReadCertificates(certificate)
	if err != nil {
		return tls.Certificate{}, err
	}
	private, err := readPEM(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	if block, _ := pem.Decode(private); block != nil && (strings.HasPrefix(block.Type, "ENCRYPTED") || block.Headers["DEK-Info"] != "") {
		return tls.Certificate{}, fmt.Errorf("%s is encrypted: openssl pkey -in %s -out NEW decrypts it", key, ShellQuote(key))
	}
	pair, err := tls.X509KeyPair(chain, private)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certificate %s and key %s: %s", certificate, key, strings.TrimPrefix(err.Error(), "tls: "))
	}
	return pair, nil
}

// readPEM reads the PEM blocks of a file. Text outside them may have any encoding. A single
// certificate or key may also be in DER.
func readPEM(path string) ([]byte, error) {
	data, err := Read(path, maxCertificates)
	if err != nil {
		return nil, err
	}
	if _, err := x509.ParseCertificate(data); err == nil {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: data}), nil
	}
	if _, err := x509.ParsePKCS8PrivateKey(data); err == nil {
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: data}), nil
	}
	if text, err := textfile.DecodePlain(data); err == nil {
		data = textfile.FirstPEM(text)
	}
	if len(bytes.TrimSpace(data)) == 0 {
		return nil, fmt.Errorf("read %s: the file is empty", path)
	}
	return data, nil
}
