// Package host is the port to the host on which ops take effect. An adapter implements it for one kind of host.
//
// It also compares an observed target with what the signers of an op expect and what its class requires ([Unmet]). A
// mismatch ends the attempt before anything is sent.
package host
