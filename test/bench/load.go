package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// connector opens one of several connections. call sends a request on it and waits for
// the result. The connection ends with the context.
type connector func(ctx context.Context, connection int) (call func() error, err error)

func get(addr, path string) connector {
	return connectHTTP(addr, 200, fmt.Sprintf("GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, addr))
}

func post(addr, path, body string, status int) connector {
	return connectHTTP(addr, status, string(appendPost(nil, addr, path, body)))
}

func appendPost(buffer []byte, addr, path, body string) []byte {
	return fmt.Appendf(buffer, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, addr, len(body), body)
}

// connectHTTP returns a client that does as little as can be: it takes the processor
// from what is measured. status is the expected HTTP status.
func connectHTTP(addr string, status int, request string) connector {
	return connectEach(addr, status, func(buffer []byte) []byte { return append(buffer, request...) })
}

// connectEach is connectHTTP for requests that differ. next appends one to a buffer.
func connectEach(addr string, status int, next func(buffer []byte) []byte) connector {
	return func(ctx context.Context, _ int) (call func() error, err error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		in := bufio.NewReader(conn)
		var raw []byte
		return func() error {
			raw = next(raw[:0])
			if _, err := conn.Write(raw); err != nil {
				return err
			}
			return readResponse(in, status)
		}, nil
	}
}

// load is what a number of connections that send one request after another saw.
type load struct {
	latencies []time.Duration // sorted
	elapsed   time.Duration
}

func (l load) perSecond() float64 { return float64(len(l.latencies)) / l.elapsed.Seconds() }

// split counts each call as n requests that took equal parts of its time.
func (l load) split(n int) load {
	parts := load{elapsed: l.elapsed}
	for _, d := range l.latencies {
		for range n {
			parts.latencies = append(parts.latencies, d/time.Duration(n))
		}
	}
	return parts
}

// percentile returns the latency that p percent of the requests did not exceed.
func (l load) percentile(p int) time.Duration {
	if len(l.latencies) == 0 {
		return 0
	}
	return l.latencies[min(len(l.latencies)*p/100, len(l.latencies)-1)]
}

// send repeats the call on every connection for the duration, and makes at least one. A
// response that is not the expected one is an error: nothing else is worth measuring.
func send(ctx context.Context, connect connector, connections int, d time.Duration) (load, error) {
	return sendEvery(ctx, connect, connections, d, 0)
}

// sendEvery is send with a pause on each connection: a call begins at most once in this time.
func sendEvery(ctx context.Context, connect connector, connections int, d, every time.Duration) (load, error) {
	ctx, cancel := context.WithTimeout(ctx, d+10*time.Second)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	results := make([][]time.Duration, connections)
	start := time.Now()
	for i := range connections {
		group.Go(func() error {
			call, err := connect(ctx, i)
			if err != nil {
				return err
			}
			results[i] = make([]time.Duration, 0, 1<<14)
			for now := time.Now(); len(results[i]) == 0 || now.Before(start.Add(d)); {
				if err := call(); err != nil {
					return err
				}
				done := time.Now()
				results[i] = append(results[i], done.Sub(now))
				if next := now.Add(every); next.After(done) {
					time.Sleep(next.Sub(done))
					done = time.Now()
				}
				now = done
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return load{}, err
	}
	l := load{elapsed: time.Since(start), latencies: slices.Concat(results...)}
	slices.Sort(l.latencies)
	return l, nil
}

var (
	contentLength = []byte("content-length:")
	chunked       = []byte("transfer-encoding: chunked")
)

// readResponse reads one HTTP response and throws it away.
func readResponse(in *bufio.Reader, status int) error {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return err
	}
	if !bytes.HasPrefix(line, fmt.Appendf(nil, "HTTP/1.1 %d ", status)) {
		line = bytes.Clone(line)
		rest, _ := in.Peek(in.Buffered())
		return fmt.Errorf("expected status %d, not %q %q", status, bytes.TrimSpace(line), rest)
	}
	length, isChunked := 0, false
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		line = bytes.ToLower(bytes.TrimSpace(line))
		if len(line) == 0 {
			break
		}
		if v, ok := bytes.CutPrefix(line, contentLength); ok {
			if length, err = strconv.Atoi(string(bytes.TrimSpace(v))); err != nil {
				return err
			}
		}
		isChunked = isChunked || bytes.Equal(line, chunked)
	}
	if isChunked {
		return discardChunks(in)
	}
	_, err = in.Discard(length)
	return err
}

func discardChunks(in *bufio.Reader) error {
	text := textproto.NewReader(in)
	for {
		line, err := text.ReadLine()
		if err != nil {
			return err
		}
		hex, _, _ := strings.Cut(line, ";")
		size, err := strconv.ParseUint(hex, 16, 31)
		if err != nil {
			return err
		}
		if size == 0 {
			break
		}
		if _, err := in.Discard(int(size) + len("\r\n")); err != nil {
			return err
		}
	}
	if _, err := text.ReadMIMEHeader(); err != nil && !errors.Is(err, io.EOF) { // trailers
		return err
	}
	return nil
}
