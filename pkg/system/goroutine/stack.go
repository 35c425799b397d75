package goroutine

// frameSize needs a stack of 16 KiB, the largest that Go caches for each processor.
const frameSize = 12 << 10

// GrowStack makes the caller's stack large enough for a turn or an activity. Call it first in a goroutine, while there is
// almost nothing to copy. The garbage collector shrinks the stack of a goroutine that then waits.
//
// Go doubles a full stack, and adjusts every frame while it copies. A short-lived goroutine that encodes protobuf does
// that up to three times, deep in its calls. That is a tenth of the CPU time of a workflow step: see test/bench/README.md.
func GrowStack() { useFrame(0) }

// GrowStackForRequest is GrowStack for a goroutine that only sends an HTTP request, which needs half of that stack.
func GrowStackForRequest() { useHalfFrame(0) }

// useFrame has a large frame, which the compiler must keep because it does not know i. With 0, no time is spent on
// clearing it.
//
//go:noinline
func useFrame(i int) byte {
	if i == 0 {
		return 0
	}
	var frame [frameSize]byte
	frame[i] = 1
	return frame[frameSize-1]
}

//go:noinline
func useHalfFrame(i int) byte {
	if i == 0 {
		return 0
	}
	var frame [frameSize / 2]byte
	frame[i] = 1
	return frame[len(frame)-1]
}
