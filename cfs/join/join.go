// Package join creates the cluster CA, the node certificates and the join information, and defines
// the requests that a node may send before it has a certificate.
package join
