//go:build slow || long

package archive

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func gunzipped(t *testing.T, data []byte) []byte {
	t.Helper()
	zipped, err := gzip.NewReader(bytes.NewReader(data))
	must(t, err)
	plain, err := io.ReadAll(zipped)
	must(t, err)
	return plain
}

func TestCheckAcceptsOtherLayersOfGzip(t *testing.T) {
	whole := sample(t)
	var twice bytes.Buffer
	zipped := gzip.NewWriter(&twice)
	_, err := zipped.Write(whole)
	must(t, errors.Join(err, zipped.Close()))
	for name, data := range map[string][]byte{"none": gunzipped(t, whole), "two": twice.Bytes()} {
		if b, err := Check(t.Context(), bytes.NewReader(data)); err != nil || !reflect.DeepEqual(b.Contents, sampleFiles) {
			t.Errorf("%s: got %+v, %v", name, b, err)
		}
	}
}

func TestCheckRejectsEveryCutWithoutGzip(t *testing.T) {
	plain := gunzipped(t, sample(t))
	for size := 0; size < len(plain); size += tarBlock / 4 {
		if _, err := Check(t.Context(), bytes.NewReader(plain[:size])); err == nil {
			t.Errorf("accepted the first %d of %d bytes", size, len(plain))
		}
	}
}

// tar adds entries for folders, and follows the order of the disk.
func TestCheckAcceptsBackupThatWasPackedAgain(t *testing.T) {
	type entry struct {
		name string
		data []byte
	}
	var entries []entry
	for r := tar.NewReader(bytes.NewReader(gunzipped(t, sample(t)))); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		must(t, err)
		data, err := io.ReadAll(r)
		must(t, err)
		entries = append(entries, entry{h.Name, data})
	}
	pack := func() io.Reader {
		var out bytes.Buffer
		w := tar.NewWriter(&out)
		must(t, w.WriteHeader(&tar.Header{Name: "./", Typeflag: tar.TypeDir}))
		for _, e := range entries {
			must(t, w.WriteHeader(&tar.Header{Name: "./" + e.name, Size: int64(len(e.data)), Uname: "alice"}))
			_, err := w.Write(e.data)
			must(t, err)
		}
		must(t, w.Close())
		return &out
	}
	slices.Reverse(entries[1:])
	b, err := Check(t.Context(), pack())
	must(t, err)
	for i, f := range b.Contents {
		if f.Path != sampleFiles[i].Path || !bytes.Equal(f.Data, sampleFiles[i].Data) || !f.ServiceOwns {
			t.Errorf("file %d: got %+v", i, f)
		}
	}
	slices.Reverse(entries)
	if _, err := Check(t.Context(), pack()); err == nil || !strings.Contains(err.Error(), "tar -czf FILE -C FOLDER writ-backup.json") {
		t.Errorf("with the manifest last: got %v, want the command that packs it", err)
	}
}

func TestCheckBeginningNamesOtherFormsAtOnce(t *testing.T) {
	for start, want := range map[string]string{
		"PK\x03\x04": "unzip", "\x28\xb5\x2f\xfd": "zstd -d", "\xfd7zXZ\x00": "xz -d", "\xff\xfe\x1f\x00": "PowerShell",
		"age-encryption.org/v1": "age -d", "": "has not made this file",
	} {
		stream := bytes.NewReader(append([]byte(start), make([]byte, 1<<20)...))
		if err := CheckBeginning(stream); err == nil || !strings.Contains(err.Error(), want) || stream.Len() < 1<<19 {
			t.Errorf("%q: got %v with %d bytes left, want %q after the first bytes", start, err, stream.Len(), want)
		}
	}
}
