// Package azureclient has what the drivers for Azure share: their authentication, and the detection of repeated writes.
package azureclient
