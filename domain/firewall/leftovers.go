package firewall

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A PlacedRule is a rule with its path in the host's API.
type PlacedRule struct {
	Rule

	Path string
}

// Line returns the rule in the notation of the firewall's files.
func (r PlacedRule) Line() string {
	words := []string{strings.ToUpper(r.Type), r.Action}
	for _, option := range [][2]string{{"-i", r.Iface}, {"-source", r.Source}, {"-dest", r.Dest}, {"-p", r.Proto}, {"-dport", r.DPort}} {
		if option[1] != "" {
			words = append(words, option[:]...)
		}
	}
	return strings.Join(words, " ")
}

// Leftovers are the rules that matter when writ is removed.
type Leftovers struct {
	Closing  []PlacedRule // close APIPort after a rule for Direct, as writ doctor advises
	Limiting []PlacedRule // close APIPort in another way, perhaps for other reasons
	Unneeded []PlacedRule // are for Direct, or for one of writ's ports
}

// Leftovers searches the rules of the datacenter, of the nodes, and of the groups that they use. ownPorts are writ's ports. If a list
// can't be read, it returns the findings of the others with the error.
func (read Reader) Leftovers(nodes []string, ownPorts []int) (left Leftovers, err error) {
	paths := []string{ClusterPath + "/rules"}
	for _, node := range nodes {
		paths = append(paths, NodePath(node)+"/rules")
	}
	for i := 0; i < len(paths); i++ { // groups are appended
		var rules []Rule
		if failed := read(paths[i], &rules); failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		left.add(paths[i], rules, ownPorts)
		for _, r := range rules {
			if group := ClusterPath + "/groups/" + r.Action; r.Type == "group" && r.Applies() && !slices.Contains(paths, group) {
				paths = append(paths, group)
			}
		}
	}
	return left, err
}

func (l *Leftovers) add(path string, rules []Rule, ownPorts []int) {
	afterDirect := false
	for position, r := range rules {
		placed := PlacedRule{r, fmt.Sprintf("%s/%d", path, position)}
		port, _ := strconv.Atoi(r.DPort) // 0 for a list or a range
		closesAPI := r.Action != "ACCEPT" && r.covers(APIPort)
		switch {
		case !r.Applies() || r.Type != "in":
		case r.isFrom(Direct):
			afterDirect = true
			l.Unneeded = append(l.Unneeded, placed)
		case closesAPI && afterDirect && port == APIPort && r.Source == "":
			afterDirect = false // a further DROP is the administrator's own
			l.Closing = append(l.Closing, placed)
		case closesAPI:
			l.Limiting = append(l.Limiting, placed)
		case port != APIPort && slices.Contains(ownPorts, port):
			l.Unneeded = append(l.Unneeded, placed)
		}
	}
}
