package gate

// IsTemplate reports whether the document is the empty policy that packages install. It allows nothing.
func (d PolicyDocument) IsTemplate() bool {
	got, err := d.Digest()
	want, _ := PolicyDocument{Version: 1, People: map[string]Person{}, Roles: map[string]Role{}}.Digest() // never fails
	return err == nil && got == want
}
