//go:build !payload || ownpayload

package embed

var forImages = payload
