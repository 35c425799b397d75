// Package socket has what the operating system's sockets need beyond package net: cheaper reads and writes, unix domain
// sockets, this machine's addresses, and errors that are the same on every system.
package socket
