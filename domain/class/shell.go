package class

// opensShell describes a call that opens a shell on a node. Its answer holds a ticket, which only the caller may see.
func opensShell(name string, may map[string]string) Call {
	return Call{
		Topic: Shell, Method: "POST", Path: "/nodes/{node}/" + name, May: may,
		Title: "Open a shell on node {node}", Headline: "OPEN A SHELL on node {node}",
		Losses: []string{"anything in the cluster: root can destroy guests and backups without approval, " +
			"and writ doesn't see what is typed"},
	}
}
