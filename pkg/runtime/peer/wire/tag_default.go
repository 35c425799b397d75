//go:build !generatedproto

package wire

const useGenerated = false
