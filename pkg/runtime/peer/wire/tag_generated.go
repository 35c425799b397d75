//go:build generatedproto

package wire

const useGenerated = true
