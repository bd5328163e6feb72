package wire

import "github.com/tinylib/msgp/msgp"

// This is a node's side of the protocol, for the stand-in of package headroomtest.

// A Request is a call as a node gets it.
type Request struct {
	MsgID  uint32
	Method string
	Params Params
}

// NextRequest returns the next request. After an error the stream is unusable.
func (r *Reader) NextRequest() (Request, error) {
	v, err := r.nextMessage(0)
	if err != nil {
		return Request{}, err
	}
	request := Request{MsgID: read(&v, msgp.ReadUint32Bytes), Method: v.Text()}
	for range v.Items() {
		request.Params, _ = v.Any().(Params)
	}
	return request, v.err
}

// AppendResponse appends a response to b. It has an error if errorText is not empty.
func AppendResponse(b []byte, msgid uint32, errorText string, result any) []byte {
	message := []any{1, msgid, nil, result}
	if errorText != "" {
		message[2] = errorText
	}
	b, _ = appendValue(b, message, 0)
	return b
}
