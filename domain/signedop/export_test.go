package signedop

import (
	"fmt"
	"reflect"
)

// CheckSignature verifies a signature of test vectors, whose messages aren't DSSE encodings.
func CheckSignature(k Key, message, sig []byte) error {
	_, err := k.verify(kindOp, message, sig)
	return err
}

// ReadBothWays parses with the fast and the strict parser, and returns their differences.
func ReadBothWays(raw []byte) error {
	if len(raw) > MaxEnvelopeBytes {
		return nil // never read in either way
	}
	quick, ok := readEnvelope(raw, kinds())
	slow, err := parseEnvelopeClosely(raw, kinds())
	if ok != (err == nil) || (ok && !reflect.DeepEqual(quick, slow)) {
		return fmt.Errorf("envelope: quickly %t %+v, closely %+v, %w", ok, quick, slow, err)
	}
	if !ok {
		return nil
	}
	if err := payloadBothWays[Document]("document", slow.payload, documentMembers()); err != nil {
		return err
	}
	if err := payloadBothWays[StandingOrder]("standing order", slow.payload, standingOrderMembers()); err != nil {
		return err
	}
	if err := payloadBothWays[Unfreeze]("unfreeze", slow.payload, unfreezeMembers()); err != nil {
		return err
	}
	return payloadBothWays[Resolution]("resolution", slow.payload, resolutionMembers())
}

func payloadBothWays[T encoder](what string, payload []byte, required []string) error {
	quick, ok := readBack[T](payload)
	slow, err := parseClosely[T](what, payload, required)
	if ok != (err == nil) || (ok && !reflect.DeepEqual(quick, slow)) {
		return fmt.Errorf("%s: quickly %t %+v, closely %+v, %w", what, ok, quick, slow, err)
	}
	return nil
}

// CheckPasskey verifies a passkey's signature in one of the namespaces.
func CheckPasskey(k Key, namespace string, message, sig []byte) (touched, pinVerified bool, err error) {
	for _, as := range kinds() {
		if as.namespace() == namespace {
			fl, err := k.verify(as, message, sig)
			return fl.touched, fl.pinVerified, err
		}
	}
	return false, false, fmt.Errorf("no namespace %s", namespace)
}
