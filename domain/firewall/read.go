package firewall

import "fmt"

// ClusterPath is the datacenter's firewall in the host's API.
const ClusterPath = "/cluster/firewall"

// NodePath returns a node's firewall in the host's API.
func NodePath(node string) string { return "/nodes/" + node + "/firewall" }

// A Reader decodes the host's answer for a path.
type Reader func(path string, into any) error

// Options returns the options that apply to a node.
func (read Reader) Options(node string) (Options, error) {
	var ofCluster, ofNode map[string]any
	if err := read(ClusterPath+"/options", &ofCluster); err != nil {
		return Options{}, err
	}
	if err := read(NodePath(node)+"/options", &ofNode); err != nil {
		return Options{}, err
	}
	return Options{Enable: text(ofCluster["enable"]), PolicyIn: text(ofCluster["policy_in"]), NodeEnable: text(ofNode["enable"])}, nil
}

func text(option any) string {
	if option == nil {
		return ""
	}
	return fmt.Sprint(option)
}

// Rules returns the rules of a node in the host's order, with the members of groups in their place.
func (read Reader) Rules(node string) ([]Rule, error) {
	var all []Rule
	for _, at := range []string{NodePath(node), ClusterPath} {
		var rules []Rule
		if err := read(at+"/rules", &rules); err != nil {
			return nil, err
		}
		for _, rule := range rules {
			if rule.Type != "group" || !rule.Applies() {
				all = append(all, rule)
				continue
			}
			var members []Rule
			if err := read(ClusterPath+"/groups/"+rule.Action, &members); err != nil {
				return nil, err
			}
			for _, m := range members {
				m.Iface = rule.Iface // members can't have their own
				all = append(all, m)
			}
		}
	}
	return all, nil
}
