package api

// CheckSet is the check whose findings say that two workloads belong on one host.
const CheckSet = "set"

// CheckClients is the check whose findings name the ports that clients lose in a move.
const CheckClients = "clients"
