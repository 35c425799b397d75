// Package driverreport lets a driver tell the sidecar what is wrong outside a call: a subscription that cannot receive,
// files that have vanished, a server that is down, or one whose settings can lose data.
package driverreport
