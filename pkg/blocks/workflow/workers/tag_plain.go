//go:build plainhistory

package workers

const plainHistory = true
