package firewall

// SetAdvice advises an empty set.
//
// Deprecated: That locks people out of older nodes with nftables. Use ManagementAdvice.
const SetAdvice = "create the IP set, which may stay empty, unless it exists: pvesh create /cluster/firewall/ipset --name " + Management
