//go:build !linux

package main

// runAsInit does nothing, because only in a Linux container can dapr be the first process.
func runAsInit() (code int, ran bool) { return 0, false }
