package statelist

// ofSockets are the lists of a socket.
var ofSockets = []Struct{
	socketStruct, sockStruct, sockCommonStruct, inetSockStruct, connectionSockStruct, tcpSockStruct, udpSockStruct, ipv6InfoStruct, unixSockStruct,
}
