package config

import _ "embed"

// ShippedPolicy is the /etc/writ/policy.yaml of packages. Like Shipped it must never change.
//
//go:embed shipped_policy.yaml
var ShippedPolicy string

// PackagedState is the folder of a packaged service's ledger.
const PackagedState = "/var/lib/writ"
