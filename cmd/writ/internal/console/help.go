package console

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	helpWidth   = 80  // the most columns that a line of help has
	sourceWidth = 100 // at which help texts are wrapped in the code
	flagColumn  = 30  // the texts of flags begin no further right
)

// help prints a command's description and usage.
func help(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	for _, line := range joinLines(cmp.Or(cmd.Long, cmd.Short)) {
		printHelpLine(w, line)
	}
	fmt.Fprintln(w)
	printUsage(w, cmd)
}

func usage(cmd *cobra.Command) error {
	printUsage(cmd.OutOrStderr(), cmd)
	return nil
}

func printUsage(w io.Writer, cmd *cobra.Command) {
	fmt.Fprint(w, "Usage:\n")
	for i, line := range wrap(cmd.UseLine(), helpWidth-6) {
		fmt.Fprintf(w, "%s%s\n", strings.Repeat(" ", 2+4*min(i, 1)), line)
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(w, "  %s [command]\n", cmd.CommandPath())
	}

	if cmd.HasExample() {
		fmt.Fprint(w, "\nExamples:\n")
		for _, line := range joinLines(cmd.Example) {
			printHelpLine(w, line)
		}
	}

	if cmd.HasAvailableSubCommands() {
		for _, group := range cmd.Groups() {
			listCommands(w, cmd, group.Title, group.ID)
		}
		listCommands(w, cmd, "Available Commands:", "")
		listNames(w, cmd)
	}

	listFlags(w, "Flags:", cmd.LocalFlags())
	listFlags(w, "Global Flags:", cmd.InheritedFlags())
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(w, "\n%s COMMAND --help says more about a command.\n", cmd.CommandPath())
	}
}

const onlyNameKey = "only-name"

// OnlyName makes the parent's help name a command in one line with the rest of its group, without a description.
func OnlyName(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = make(map[string]string)
	}
	cmd.Annotations[onlyNameKey] = "yes"
}

func listNames(w io.Writer, cmd *cobra.Command) {
	title := "\nMore commands:\n"
	for _, group := range cmd.Groups() {
		var names []string
		for _, c := range cmd.Commands() {
			if c.GroupID == group.ID && c.Annotations[onlyNameKey] != "" {
				names = append(names, c.Name())
			}
		}
		if len(names) > 0 {
			fmt.Fprint(w, title)
			title = ""
			hang(w, fmt.Sprintf("  %-14s", group.Title), strings.Join(names, ", "))
		}
	}
}

// listCommands describes the visible commands of a group.
func listCommands(w io.Writer, cmd *cobra.Command, title, group string) {
	for _, c := range cmd.Commands() {
		if !c.IsAvailableCommand() || c.GroupID != group || c.Annotations[onlyNameKey] != "" {
			continue
		}
		if title != "" {
			fmt.Fprintf(w, "\n%s\n", title)
			title = ""
		}
		hang(w, fmt.Sprintf("  %-*s ", c.NamePadding(), c.Name()), c.Short)
	}
}

// termLine matches an indented term with its explanation, such as a flag or an exit code.
var termLine = regexp.MustCompile(`^( +\S.*?)(  +)(\S.*)$`)

func listFlags(w io.Writer, title string, flags *pflag.FlagSet) {
	if !flags.HasAvailableFlags() {
		return
	}
	fmt.Fprintf(w, "\n%s\n", title)
	var names, texts []string
	column := 0
	for line := range strings.Lines(flags.FlagUsages()) {
		name, text := "", strings.TrimSpace(line)
		if m := termLine.FindStringSubmatch(strings.TrimSuffix(line, "\n")); m != nil {
			name, text = strings.TrimSuffix(m[1], "[=true|false]"), m[3]
		}
		names, texts = append(names, name), append(texts, text)
		column = min(max(column, len(name)+3), flagColumn)
	}
	for i, name := range names {
		if len(name)+2 > column {
			fmt.Fprintln(w, name)
			name = ""
		}
		hang(w, fmt.Sprintf("%-*s", column, name), texts[i])
	}
}

// listItem matches the number or bullet of an item, whose further lines are indented as far as its text.
var listItem = regexp.MustCompile(`^ +(\d\.|[*-]) `)

// joinLines undoes the line breaks that only make a text fit the code: within paragraphs, explanations and commands.
func joinLines(text string) []string {
	var lines []string
	before := ""
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		line = strings.ReplaceAll(line, "\t", "  ")
		if continues(before, line) {
			last := &lines[len(lines)-1]
			*last = strings.TrimSuffix(*last, ` \`) + " " + strings.TrimLeft(line, " ")
		} else {
			lines = append(lines, line)
		}
		before = line
		if listItem.MatchString(lines[len(lines)-1]) {
			before = lines[len(lines)-1] // an item may have more than two lines
		}
	}
	return lines
}

// continues reports whether a line goes on where the one before has ended.
func continues(before, line string) bool {
	words := strings.TrimLeft(line, " ")
	indent := len(line) - len(words)
	switch {
	case before == "" || words == "":
		return false
	case strings.HasSuffix(before, ` \`):
		return true
	case listItem.MatchString(before):
		return indent == len(listItem.FindString(before))
	case before[0] == ' ':
		m := termLine.FindStringSubmatch(before)
		return m != nil && indent == len(m[1])+len(m[2])
	case indent > 0:
		return false
	}
	// A sentence may end a line on purpose, if the next word had room there.
	next, _, _ := strings.Cut(line, " ")
	return !strings.ContainsAny(before[len(before)-1:], ".:") || len(before)+1+len(next) > sourceWidth-5
}

var (
	commandLine = regexp.MustCompile(`^ +(writ|sudo|ssh-keygen|curl|claude|docker) `)
	// shellWord matches a word of a command. A flag and its value are one.
	shellWord = regexp.MustCompile(`(--?[a-zA-Z][\w-]* +)?('[^']*'|"[^"]*"|[^\s'"-])('[^']*'|"[^"]*"|[^\s'"])*|\S+`)
)

// printHelpLine wraps a line. Commands can still be pasted.
func printHelpLine(w io.Writer, line string) {
	words := strings.TrimLeft(line, " ")
	indent := line[:len(line)-len(words)]
	term := termLine.FindStringSubmatch(line)

	switch {
	case utf8.RuneCountInString(line) <= helpWidth:
		fmt.Fprintln(w, line)
	case listItem.MatchString(line):
		mark := listItem.FindString(line)
		hang(w, mark, line[len(mark):])
	case term != nil && strings.HasPrefix(term[3], "# "):
		for _, comment := range wrap(term[3][2:], helpWidth-len(indent)-2) {
			fmt.Fprintf(w, "%s# %s\n", indent, comment)
		}
		printHelpLine(w, term[1])
	case term != nil && len(term[1])+len(term[2]) <= helpWidth*2/3:
		hang(w, term[1]+term[2], term[3])
	case commandLine.MatchString(line):
		row := indent
		for i, word := range shellWord.FindAllString(words, -1) {
			if i > 0 && utf8.RuneCountInString(row+word+` \`) > helpWidth {
				fmt.Fprintln(w, row+`\`)
				row = indent + "    "
			}
			row += word + " "
		}
		fmt.Fprintln(w, strings.TrimSuffix(row, " "))
	default:
		hang(w, indent, words)
	}
}

// hang prints a text after a prefix, and indents the following lines to match.
func hang(w io.Writer, prefix, text string) {
	indent := utf8.RuneCountInString(prefix)
	for _, line := range wrap(text, helpWidth-indent) {
		fmt.Fprintln(w, prefix+line)
		prefix = strings.Repeat(" ", indent)
	}
}
