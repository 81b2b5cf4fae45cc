// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package image forwards to internal/linux/image.
//
// Deprecated: drover no longer uses this path.
package image

import "drover/internal/linux/image"

const (
	Alive      = image.Alive
	BlankKey   = image.BlankKey
	PELazy     = image.PELazy
	PEParent   = image.PEParent
	PEPresent  = image.PEPresent
	PageSize   = image.PageSize
	Process    = image.Process
	Shmem      = image.Shmem
	Stopped    = image.Stopped
	TCP        = image.TCP
	UDP        = image.UDP
	UnixStream = image.UnixStream
	Zombie     = image.Zombie
)

type (
	AddedMount    = image.AddedMount
	Confinement   = image.Confinement
	Connection    = image.Connection
	Copy          = image.Copy
	Descriptor    = image.Descriptor
	End           = image.End
	Entry         = image.Entry
	Eventfd       = image.Eventfd
	FIFO          = image.FIFO
	Fragile       = image.Repairs
	IPCSetting    = image.IPCSetting
	Inventory     = image.Inventory
	Lock          = image.Lock
	Memfd         = image.Memfd
	Namespaces    = image.Namespaces
	OpenFile      = image.OpenFile
	PageSender    = image.PageSender
	PageSink      = image.PageSink
	PagemapWriter = image.PagemapWriter
	Range         = image.Range
	ReadFile      = image.ReadFile
	Rebinding     = image.Rebinding
	Segment       = image.Segment
	Socket        = image.Socket
	SocketOption  = image.SocketOption
	Space         = image.Space
	SpaceKind     = image.SpaceKind
	Task          = image.Task
	TaskState     = image.TaskState
	Timer         = image.Timer
	Transport     = image.Transport
	Users         = image.Users
)

var (
	AddFilter          = image.AddFilter
	AddLazy            = image.AddLazy
	AddMounts          = image.AddMounts
	AddNamespaces      = image.AddNamespaces
	AttachSegments     = image.AttachSegments
	Blank              = image.Blank
	Check              = image.Check
	CheckLazy          = image.CheckLazy
	Connections        = image.Connections
	Cut                = image.Cut
	Descriptors        = image.Descriptors
	DetachTuns         = image.DetachTuns
	DropMounts         = image.DropMounts
	Ends               = image.Ends
	ErrOrder           = image.ErrOrder
	ErrProtocol        = image.ErrProtocol
	ErrUnacknowledged  = image.ErrUnacknowledged
	ExternalFile       = image.ExternalFile
	FillBlank          = image.FillBlank
	ForkAdvised        = image.ForkAdvised
	GiveSegments       = image.GiveSegments
	LeaveSegments      = image.LeaveSegments
	LeaveShared        = image.LeaveShared
	Lend               = image.WritePassedFDs
	LinkRemaps         = image.LinkRemaps
	Loans              = image.ReadPassedFDs
	Locks              = image.Locks
	MapReservations    = image.MapReservations
	MemfdKey           = image.MemfdKey
	MountKeys          = image.MountKeys
	MountsTerminal     = image.MountsTerminal
	NewPagemapWriter   = image.NewPagemapWriter
	OnlyAttachSegments = image.OnlyAttachSegments
	PagemapName        = image.PagemapName
	PagesName          = image.PagesName
	Queues             = image.Queues
	ReadConfinement    = image.ReadConfinement
	ReadFiles          = image.ReadFiles
	ReadFragile        = image.ReadRepairs
	ReadInventory      = image.ReadInventory
	ReadMemfds         = image.ReadMemfds
	ReadOnlyMemfds     = image.ReadOnlyMemfds
	ReadPagemap        = image.ReadPagemap
	ReadPages          = image.ReadPages
	ReadSegments       = image.ReadSegments
	ReadTasks          = image.ReadTasks
	Readdress          = image.Readdress
	Rebind             = image.Rebind
	Redirect           = image.Redirect
	RenameMemfds       = image.RenameMemfds
	Renumber           = image.Renumber
	Repeer             = image.Repeer
	SendPages          = image.SendPages
	ServePages         = image.ServePages
	Spaces             = image.Spaces
	StoppedBefore      = image.StoppedBefore
	SystemVImages      = image.SystemVImages
	WriteConfinement   = image.WriteConfinement
	WriteFragile       = image.WriteRepairs
)
