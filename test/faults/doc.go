// Package faults tests that work resumes, and that nothing acknowledged is lost, when hosts vanish and networks drop
// packets. Each host is a network namespace, so the tests need Linux and root.
package faults
