// Sbom lists the modules that a program was built from, on whichever systems, as an SPDX 2.3
// document.
package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

type document struct {
	SPDXVersion       string         `json:"spdxVersion"`
	DataLicense       string         `json:"dataLicense"`
	SPDXID            string         `json:"SPDXID"`
	Name              string         `json:"name"`
	DocumentNamespace string         `json:"documentNamespace"`
	CreationInfo      creation       `json:"creationInfo"`
	Packages          []part         `json:"packages"`
	Relationships     []relationship `json:"relationships"`
}

type creation struct {
	Created  string   `json:"created"`
	Creators []string `json:"creators"`
}

type part struct {
	SPDXID           string      `json:"SPDXID"`
	Name             string      `json:"name"`
	VersionInfo      string      `json:"versionInfo"`
	DownloadLocation string      `json:"downloadLocation"`
	FilesAnalyzed    bool        `json:"filesAnalyzed"`
	LicenseConcluded string      `json:"licenseConcluded"`
	LicenseDeclared  string      `json:"licenseDeclared"`
	CopyrightText    string      `json:"copyrightText"`
	Comment          string      `json:"comment,omitempty"`
	ExternalRefs     []reference `json:"externalRefs,omitempty"`
}

type reference struct {
	Category string `json:"referenceCategory"`
	Type     string `json:"referenceType"`
	Locator  string `json:"referenceLocator"`
}

type relationship struct {
	Element string `json:"spdxElementId"`
	Type    string `json:"relationshipType"`
	Related string `json:"relatedSpdxElement"`
}

const (
	unknown = "NOASSERTION"
	program = "SPDXRef-writ"
	list    = "SPDXRef-DOCUMENT"
)

func main() {
	version := flag.String("version", "", "version of the program")
	date := flag.String("date", "", "when its source was committed, as 2026-12-22T05:42:32Z")
	flag.Parse()
	if flag.NArg() == 0 || *version == "" || *date == "" {
		fmt.Fprintln(os.Stderr, "usage: sbom -version NUMBER -date TIME PROGRAM ...")
		os.Exit(2)
	}
	d, err := describe(flag.Args(), *version, *date)
	if err == nil {
		out := json.NewEncoder(os.Stdout)
		out.SetIndent("", "  ")
		err = out.Encode(d)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "sbom:", err)
		os.Exit(1)
	}
}

// describe lists the parts of one program, which was built for several systems. Some parts are
// only linked on one system.
func describe(programs []string, version, date string) (document, error) {
	all := sha256.New()
	parts := make(map[string]part)
	var path string
	for _, name := range programs {
		info, err := buildinfo.ReadFile(name)
		if err != nil {
			return document{}, err
		}
		built, err := os.ReadFile(name) //nolint:gosec // the person names the file
		if err != nil {
			return document{}, err
		}
		all.Write(built)
		path = info.Main.Path

		// Vulnerability databases list the standard library under this name.
		for _, m := range append(info.Deps, &debug.Module{Path: "stdlib", Version: strings.TrimPrefix(info.GoVersion, "go")}) {
			if m.Replace != nil {
				m = m.Replace
			}
			p := partOf(m)
			parts[p.SPDXID] = p
		}
	}

	writ := partOf(&debug.Module{Path: path, Version: "v" + version})
	writ.SPDXID = program
	writ.Name = "writ"
	writ.VersionInfo = version
	writ.LicenseConcluded, writ.LicenseDeclared = "Apache-2.0", "Apache-2.0"

	d := document{
		SPDXVersion: "SPDX-2.3", DataLicense: "CC0-1.0", SPDXID: list, Name: "writ-" + version,
		DocumentNamespace: "https://" + path + "/spdx/" + version + "/" + hex.EncodeToString(all.Sum(nil)),
		CreationInfo:      creation{Created: date, Creators: []string{"Tool: writ-sbom"}},
		Packages:          []part{writ},
		Relationships:     []relationship{{list, "DESCRIBES", program}},
	}
	for _, id := range slices.Sorted(maps.Keys(parts)) {
		d.Packages = append(d.Packages, parts[id])
		d.Relationships = append(d.Relationships, relationship{program, "DEPENDS_ON", id})
	}
	return d, nil
}

var notInID = regexp.MustCompile(`[^a-zA-Z0-9.-]+`)

func partOf(m *debug.Module) part {
	p := part{
		SPDXID: "SPDXRef-" + notInID.ReplaceAllString(m.Path+"-"+m.Version, "-"), Name: m.Path, VersionInfo: m.Version,
		DownloadLocation: unknown, LicenseConcluded: unknown, LicenseDeclared: unknown, CopyrightText: unknown,
		ExternalRefs: []reference{{"PACKAGE-MANAGER", "purl", "pkg:golang/" + m.Path + "@" + strings.ReplaceAll(m.Version, "+", "%2B")}},
	}
	// The module's hash in go.sum is one over a list of its files, and not of the archive.
	if sum, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(m.Sum, "h1:")); err == nil && len(sum) > 0 {
		p.Comment = "go.sum: " + m.Sum
	}
	return p
}
