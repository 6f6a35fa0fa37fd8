// Package browser tests the web page in a real Chromium, as people use it. It only has tests.
//
// One Chromium serves all tests. A test starts a site (startSite): the real service in front
// of a simulated cluster, at http://localhost, as passkeys refuse IP addresses. Each person
// of a test has a browser of their own (newPerson), with cookies and a security key of their
// own. Tests use the words on the page to say what a person sees and does:
//
//	s := startSite(t, policy)
//	bob := newPerson(t, s)
//	bob.open("/")
//	bob.sees("One order waits for you")
//	bob.clicks("Sign")
//
// Nothing waits for a fixed time: sees and clicks wait until the page changes. A test fails
// if the page writes an error to the console, throws, or breaks its Content Security Policy.
package browser
