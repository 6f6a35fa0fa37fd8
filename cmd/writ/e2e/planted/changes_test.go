//go:build slow || long

package planted

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// A change is how a mistake is made: places in a function's syntax tree, and what becomes
// of such a place. A place is found by the names that it mentions, so neither the layout
// nor the code around it matters.
type change struct {
	is    string // in words, with the names
	names []string
	find  func(body *ast.BlockStmt, names []string) []ast.Node
	write func(place string) string
}

// alwaysTrue is a condition that holds whatever it asks. Of a condition with && or ||, it
// is the part that mentions the names.
func alwaysTrue(names ...string) change {
	return change{"the condition is always true", names, conditions, func(c string) string { return "(true || " + c + ")" }}
}

// alwaysFalse is the opposite of alwaysTrue.
func alwaysFalse(names ...string) change {
	return change{"the condition is always false", names, conditions, func(c string) string { return "(false && " + c + ")" }}
}

// skipped is a statement that is not there.
func skipped(names ...string) change {
	return change{"the statement is skipped", names, statements, func(string) string { return "" }}
}

// replacedCall is a call whose result is another expression.
func replacedCall(function, by string) change {
	return change{"the call gives " + by, []string{function}, calls, func(string) string { return by }}
}

// ignoredError is a call that is made, and whose error counts for nothing.
func ignoredError(function string) change {
	return change{
		"the error is ignored", []string{function}, calls, func(c string) string { return "func() error { _ = " + c + "; return nil }()" },
	}
}

// repeatedOnError is an assignment from a call that is made again if it fails.
func repeatedOnError(function string) change {
	return change{"the call is repeated after an error", []string{function}, statements, func(s string) string {
		return s + "; if err != nil { " + strings.Replace(s, ":=", "=", 1) + " }"
	}}
}

// swapped is two statements of one block in the wrong order.
func swapped(first, second string) change {
	return change{"the two statements are swapped", []string{first, second}, neighbors, nil}
}

// replacedName is a name in whose place stands another one.
func replacedName(name, by string) change {
	return change{"the name becomes " + by, []string{name}, identifiers, func(string) string { return by }}
}

// conditions returns the conditions that mention the names, and of those with && or || the
// parts. If none does, it looks at what stands before a condition as well, as in
// `if x, ok := names[key]; ok`.
func conditions(body *ast.BlockStmt, names []string) []ast.Node {
	var parts, wholes []ast.Node
	add := func(condition ast.Expr, before ...ast.Node) {
		if mentions(append(before, condition), names) {
			wholes = append(wholes, condition)
		}
		for _, part := range operands(condition) {
			if mentions([]ast.Node{part}, names) {
				parts = append(parts, part)
			}
		}
	}
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IfStmt:
			if n.Init != nil {
				add(n.Cond, n.Init)
			} else {
				add(n.Cond)
			}
		case *ast.SwitchStmt:
			for _, clause := range n.Body.List {
				if c, ok := clause.(*ast.CaseClause); ok && n.Tag == nil {
					for _, x := range c.List {
						add(x)
					}
				}
			}
		case *ast.ReturnStmt:
			for _, x := range n.Results {
				if len(operands(x)) > 1 {
					add(x)
				}
			}
		}
		return true
	})
	if len(parts) > 0 && len(names) > 0 {
		return parts
	}
	return wholes
}

// operands returns what is joined by && and ||.
func operands(x ast.Expr) []ast.Expr {
	switch x := x.(type) {
	case *ast.ParenExpr:
		return operands(x.X)
	case *ast.BinaryExpr:
		if x.Op == token.LAND || x.Op == token.LOR {
			return append(operands(x.X), operands(x.Y)...)
		}
	}
	return []ast.Expr{x}
}

// statements returns the assignments and calls that stand for themselves.
func statements(body *ast.BlockStmt, names []string) (found []ast.Node) {
	ast.Inspect(body, func(n ast.Node) bool {
		var list []ast.Stmt
		switch n := n.(type) {
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		}
		for _, s := range list {
			switch s.(type) {
			case *ast.AssignStmt, *ast.ExprStmt, *ast.DeferStmt, *ast.GoStmt:
				if mentions([]ast.Node{s}, names) {
					found = append(found, s)
				}
			}
		}
		return true
	})
	return found
}

// A pair is two statements of one block, and what is between them.
type pair struct{ first, second ast.Stmt }

func (p pair) Pos() token.Pos { return p.first.Pos() }
func (p pair) End() token.Pos { return p.second.End() }

// neighbors returns pairs of statements, of which the first one mentions the first name and
// the second one the second name.
func neighbors(body *ast.BlockStmt, names []string) (found []ast.Node) {
	ast.Inspect(body, func(n ast.Node) bool {
		block, ok := n.(*ast.BlockStmt)
		if !ok {
			return true
		}
		for i, first := range block.List {
			for _, second := range block.List[i+1:] {
				if mentions([]ast.Node{first}, names[:1]) && mentions([]ast.Node{second}, names[1:]) {
					found = append(found, pair{first, second})
				}
			}
		}
		return true
	})
	return found
}

// calls returns the calls of a function whose result is used.
func calls(body *ast.BlockStmt, names []string) (found []ast.Node) {
	unused := make(map[ast.Node]bool)
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ExprStmt:
			unused[n.X] = true
		case *ast.CallExpr:
			if !unused[n] && called(n) == names[0] {
				found = append(found, n)
			}
		}
		return true
	})
	return found
}

func called(c *ast.CallExpr) string {
	switch f := c.Fun.(type) {
	case *ast.Ident:
		return f.Name
	case *ast.SelectorExpr:
		return f.Sel.Name
	}
	return ""
}

func identifiers(body *ast.BlockStmt, names []string) (found []ast.Node) {
	ast.Inspect(body, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && id.Name == names[0] {
			found = append(found, id)
		}
		return true
	})
	return found
}

// mentions reports whether each of the names, or literals, is in one of the trees.
func mentions(trees []ast.Node, names []string) bool {
	missing := slices.Clone(names)
	for _, tree := range trees {
		ast.Inspect(tree, func(n ast.Node) bool {
			name := ""
			switch n := n.(type) {
			case *ast.Ident:
				name = n.Name
			case *ast.BasicLit:
				name = n.Value
			}
			missing = slices.DeleteFunc(missing, func(m string) bool { return m == name })
			return len(missing) > 0
		})
	}
	return len(missing) == 0
}
