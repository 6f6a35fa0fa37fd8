package client

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

var plainWord = regexp.MustCompile(`^[\w@.:/-]+$`)

// RequestCommand returns the command with which people request what a client's call on a guest asked for.
func RequestCommand(in op.Intent) string {
	command := fmt.Sprint("writ request ", in.Target.Guest.VMID)
	if in.Class != op.GuestDestroy { // the default
		command += " --class " + string(in.Class)
	}

	for _, p := range in.Params.Fields() {
		flag := " --" + strings.ReplaceAll(p.Name, "_", "-")
		switch at := p.At.(type) {
		case *string:
			if *at != "" {
				command += flag + " " + shellWord(*at)
			}
		case **int:
			if *at != nil {
				command += fmt.Sprint(flag, " ", **at)
			}
		case **bool:
			if *at != nil && **at {
				command += flag
			} else if *at != nil {
				command += flag + "=false"
			}
		}
	}
	return command
}

func shellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
