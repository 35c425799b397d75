package main

// Windows cannot replace a running program by another one, so this one has every driver.
import _ "github.com/hyperdapr/dapr/pkg/drivers/all"
