// Package access reads users, roles and rights of a cluster. From these it computes which rights the service needs and lacks
// (needs.go), the commands that grant them (setup.go), and who can destroy something without writ (bypass.go).
//
// It also makes an API token for each attempt and revokes it. A token's name is derived from the nonce and the attempt,
// and the host makes a token only if the name is free. So the host itself records what was launched, and refuses to
// launch an attempt twice, even for another copy of the ledger. A revoked token stays as a tombstone until its attempt
// can't be launched any more (tokens_register.go).
package access
