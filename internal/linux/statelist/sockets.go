package statelist

// ofSockets are the lists of a socket.
var ofSockets []Struct
