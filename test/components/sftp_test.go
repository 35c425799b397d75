package components

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/pkg/sftp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func TestSFTP(t *testing.T) {
	t.Parallel()
	_, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	key, err := ssh.NewSignerFromKey(private) // of the server and of the user
	require.NoError(t, err)
	block, err := ssh.MarshalPrivateKey(private, "")
	require.NoError(t, err)
	dir := t.TempDir()
	b := openBinding(t, "bindings.sftp", settings{
		"address": serveSFTP(t, key), "rootPath": dir, "username": "shop",
		"privateKey": string(pem.EncodeToMemory(block)), "hostPublicKey": string(ssh.MarshalAuthorizedKey(key.PublicKey())),
	})

	file := settings{"fileName": "orders/a b.txt"}
	b.call(t, "create", `"with quotes"`, file)
	assert.Equal(t, `"with quotes"`, b.call(t, "get", "", file))
	b.callWithBytes(t, "create", "\x00\xff", file)
	stored, err := os.ReadFile(filepath.Join(dir, "orders", "a b.txt"))
	require.NoError(t, err)
	assert.Equal(t, "\x00\xff", string(stored))
	assert.JSONEq(t, `[{"fileName": "a b.txt", "isDirectory": false}]`, b.call(t, "list", "", settings{"fileName": "orders"}))
	b.call(t, "delete", "", file)
	b.fails(t, "get", "", file, "does not exist")
}

// serveSFTP returns the address of a server for one connection.
func serveSFTP(t *testing.T, key ssh.Signer) string {
	t.Helper()
	config := &ssh.ServerConfig{PublicKeyCallback: func(_ ssh.ConnMetadata, offered ssh.PublicKey) (*ssh.Permissions, error) {
		if !bytes.Equal(offered.Marshal(), key.PublicKey().Marshal()) {
			return nil, errors.New("unknown key")
		}
		return new(ssh.Permissions), nil
	}}
	config.AddHostKey(key)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() { // the client reports all errors
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_, channels, requests, err := ssh.NewServerConn(conn, config)
		if err != nil {
			return
		}
		go ssh.DiscardRequests(requests)
		for asked := range channels {
			channel, requests, err := asked.Accept()
			if err != nil {
				return
			}
			_ = (<-requests).Reply(true, nil) // for the subsystem sftp
			if server, err := sftp.NewServer(channel); err == nil {
				_ = server.Serve()
				_ = server.Close()
			}
		}
	}()
	return listener.Addr().String()
}
