package yamledit

import (
	"errors"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A Path leads to a value, by keys of mappings (string) and indexes of lists (int).
type Path []any

// End is the index after the last item of a list.
const End = -1

func (p Path) String() string {
	var text string
	for _, step := range p {
		if key, ok := step.(string); ok {
			text = files.JoinKey(text, key)
		}
	}
	return text
}

var errLayout = errors.New("the file has an unusual layout")

// setValue returns the text with another value at a path.
func setValue(text string, path Path, value string) (string, error) {
	root, err := parseNode(text)
	if err != nil {
		return "", err
	}

	// Follow the path as far as it exists. key and entry are the last entry that has lines of its own.
	var key, entry *yaml.Node
	at, parent := root, root
	rest := path
	for len(rest) > 0 {
		i := indexOf(at, rest[0])
		if i < 0 {
			break
		}
		if at.Kind == yaml.MappingNode && at.Style&yaml.FlowStyle == 0 {
			key, entry = at.Content[i-1], at.Content[i]
		}
		parent = at
		at = at.Content[i]
		rest = rest[1:]
	}
	if value == "" && len(rest) > 0 {
		return text, nil
	}

	for i := len(rest) - 1; i >= 0; i-- {
		value = Entry(rest[i], value)
	}

	before := plainValue(root)
	lines := strings.Split(text, "\n")
	inserts := len(rest) > 0 && at.Style&yaml.FlowStyle == 0 && len(at.Content) > 0
	if inserts {
		lines = insertEntry(lines, at, at == root, value)
	}
	replaces := len(rest) == 0 && at == entry
	if replaces {
		lines = replaceEntry(lines, key, entry, value)
	}

	if err := changeNode(parent, at, len(rest) > 0, value); err != nil {
		return "", err
	}
	if reflect.DeepEqual(before, plainValue(root)) {
		return text, nil
	}

	if !inserts && !replaces { // the value shares its lines with others
		if entry == nil {
			return "", errLayout
		}
		whole, err := yaml.Dump(entry, yaml.WithIndent(2), yaml.WithLineWidth(-1))
		if err != nil {
			return "", err
		}
		lines = replaceEntry(lines, key, &yaml.Node{}, strings.TrimSpace(string(whole)))
	}

	// The edited lines must say exactly what the edited tree says.
	text = strings.Join(lines, "\n")
	if after, err := parseNode(text); err != nil || !reflect.DeepEqual(plainValue(after), plainValue(root)) {
		return "", errLayout
	}
	return text, nil
}

func parseNode(text string) (*yaml.Node, error) {
	var doc yaml.Node
	if err := yaml.Load([]byte(text), &doc); err != nil {
		return nil, err
	}
	if len(doc.Content) != 1 {
		return nil, errLayout
	}
	return doc.Content[0], nil
}

// plainValue returns what a node says, without comments, layout and the order of keys.
func plainValue(n *yaml.Node) any {
	switch n.Kind {
	case yaml.MappingNode:
		all := make(map[string]any)
		for pair := range slices.Chunk(n.Content, 2) {
			all[pair[0].Value] = plainValue(pair[1])
		}
		return all
	case yaml.SequenceNode:
		all := []any{}
		for _, item := range n.Content {
			all = append(all, plainValue(item))
		}
		return all
	}
	return n.Value
}

// indexOf returns where a node's content has the value of a key or index, or -1.
func indexOf(n *yaml.Node, step any) int {
	if i, ok := step.(int); ok && n.Kind == yaml.SequenceNode && i < len(n.Content) {
		return i
	}
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == step {
			return i + 1
		}
	}
	return -1
}

// changeNode extends a node by entries, replaces it by a value, or removes it from its parent.
func changeNode(parent, n *yaml.Node, extend bool, value string) error {
	i := slices.Index(parent.Content, n)
	if value == "" {
		first := i
		if parent.Kind == yaml.MappingNode {
			first--
		}
		parent.Content = slices.Delete(parent.Content, first, i+1)
		return nil
	}

	given, err := parseNode(value)
	switch {
	case err != nil:
		return err
	case !extend:
		*n = *given
	case n.Kind != given.Kind:
		return errLayout
	default:
		if len(n.Content) == 0 {
			n.Style = given.Style
		}
		n.Content = append(n.Content, given.Content...)
	}
	return nil
}

var blockStart = regexp.MustCompile(`^(- |#|("[^"]*"|[\w.@-]+):(\s|$))`)

// Entry returns an entry of a mapping, or an item of a list.
func Entry(step any, value string) string {
	key, isKey := step.(string)
	switch {
	case !isKey:
		return "- " + indent(value, 2)[2:]
	case blockStart.MatchString(value):
		return Word(key) + ":\n" + indent(value, 2)
	}
	return Word(key) + ": " + indent(value, 2)[2:]
}

func indent(text string, by int) string {
	space := strings.Repeat(" ", by)
	return space + strings.ReplaceAll(text, "\n", "\n"+space)
}

func isComment(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}

// endOf returns the index after the last line of the entry or list that starts at a node.
func endOf(lines []string, start *yaml.Node) int {
	end := start.Line
	for i := end; i < len(lines); i++ {
		rest := strings.TrimLeft(lines[i], " ")
		depth := len(lines[i]) - len(rest) + 1
		switch {
		case isComment(rest):
		case depth > start.Column, depth == start.Column && continuesEntry(rest):
			end = i + 1
		default:
			return end
		}
	}
	return end
}

// continuesEntry reports whether an unindented line belongs to the entry above: as a list item or a closing bracket.
func continuesEntry(line string) bool {
	return strings.HasPrefix(line, "- ") || line[0] == ']' || line[0] == '}'
}

// insertEntry adds an entry to a mapping or list.
func insertEntry(lines []string, to *yaml.Node, top bool, entry string) []string {
	if top {
		// In place of a commented example of the key. People who later uncomment that would define the key twice.
		key, _, _ := strings.Cut(entry, ":")
		isExample := func(l string) bool { return strings.HasPrefix(l, "# "+key+":") || l == "#"+key+":" }
		if i := slices.IndexFunc(lines, isExample); i >= 0 {
			return slices.Replace(lines, i, i+1, entry)
		}
		return append(lines, entry, "")
	}
	last := to
	if to.Kind == yaml.MappingNode {
		last = to.Content[len(to.Content)-2]
	}
	return slices.Insert(lines, endOf(lines, last), indent(entry, last.Column-1))
}

// replaceEntry replaces the lines of an entry, or removes them.
func replaceEntry(lines []string, key, old *yaml.Node, value string) []string {
	first, end := key.Line-1, endOf(lines, key)
	if value == "" {
		return slices.Delete(lines, first, end)
	}
	entry := indent(Entry(key.Value, value), key.Column-1)[key.Column-1:]
	if old.LineComment != "" && !strings.Contains(entry, "\n") {
		entry += " " + old.LineComment
	}
	return slices.Replace(lines, first, end, lines[first][:key.Column-1]+entry)
}

var plainWord = regexp.MustCompile(`^[A-Za-z/][\w./@-]*$`)

// Word quotes a text, unless YAML reads it as that text anyway.
func Word(text string) string {
	if plainWord.MatchString(text) && !slices.Contains([]string{"null", "true", "false"}, strings.ToLower(text)) {
		return text
	}
	return strconv.Quote(text)
}

// List returns a list on one line.
func List[S ~string](items []S) string {
	words := make([]string, len(items))
	for i, item := range items {
		words[i] = Word(string(item))
	}
	return "[" + strings.Join(words, ", ") + "]"
}
