package webpage

import (
	"encoding/base64"
	"errors"
	"regexp"
	"strings"
)

var fontURL = regexp.MustCompile(`url\("(fonts/[^"]+\.woff2)"\)`)

// BaseStyle returns the first two parts of page.css, with the fonts embedded: tokens and elements. Documents that people
// download use it, so that they look like the page without the service.
func BaseStyle() (string, error) {
	css, err := static.ReadFile("static/page.css")
	base, _, found := strings.Cut(string(css), "/* 3 ")
	if err == nil && !found {
		err = errors.New("page.css has no part 3")
	}
	base = fontURL.ReplaceAllStringFunc(base, func(url string) string {
		font, failed := static.ReadFile("static/" + fontURL.FindStringSubmatch(url)[1])
		err = errors.Join(err, failed)
		return `url("data:font/woff2;base64,` + base64.StdEncoding.EncodeToString(font) + `")`
	})
	return base, err
}
