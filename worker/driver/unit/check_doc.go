package unit

// The code in check*.go checks what ties a tree to its host's system: its systemd unit (manager.go), its configuration in
// /etc (configuration.go), and the host's daemons that it talks to (host.go). Start with manager.go.
