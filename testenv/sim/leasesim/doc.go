// Package leasesim runs leases and automatic recoveries on a model of a cluster in which time passes.
//
// Production's code decides: record.State.Apply, recovery.LeaseTable, lease.Held, lease.Ledger and services.Outlived. The rest is a
// model: clocks that drift, jump and stop, machines that are suspended, enforcers that hang, leaders that do not know that
// they were deposed, messages and proposals that come late, and cuts that heal just as the lease runs out. A schedule
// follows from its seed. After every step at most one copy is heard, and at most one runs; in the end exactly one does.
//
// Most schedules give the lease guarantors, which change, restart and are cut off. A recovery may go to any host. No
// lease may count as expired while its host still holds it, and an outage of the coordinators alone freezes nothing.
//
// Some schedules make the workload a unit or a command with a restart policy. They add services.MayStart, protection.ProofOf
// and restart.State, and check that only the owner can start a tree that no lease would stop. Their starts after a boot
// compete with manual and automatic recoveries.
package leasesim
