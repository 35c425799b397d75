// Package procfs reads what Linux tells about processes and their TCP sockets. It is empty on other systems.
package procfs
