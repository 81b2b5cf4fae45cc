package api

// CheckSet is the check whose findings say that two workloads belong on one host.
const CheckSet = "set"
