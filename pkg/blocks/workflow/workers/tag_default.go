//go:build !plainhistory

package workers

const plainHistory = false
