// Package wire encodes the requests of MessagePack-RPC and decodes its responses.
package wire

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tinylib/msgp/msgp"
)

// A node closes the connection on a request beyond these bounds, which would look like an outage.
const (
	maxRequestBytes = 1 << 20
	maxDepth        = 16
)

// maxHeadBytes is the most that AppendRequest puts before a body.
const maxHeadBytes = 7

// Params are the parameters of a method.
type Params = map[string]any

// Body encodes what follows the msgid of a request. Equal calls have equal bodies.
func Body(method string, params Params) ([]byte, error) {
	b := msgp.AppendString(make([]byte, 0, 256), method)
	b, err := appendValue(msgp.AppendArrayHeader(b, 1), params, 2)
	if err == nil && len(b) > maxRequestBytes-maxHeadBytes {
		err = fmt.Errorf("the request is over %d bytes", maxRequestBytes)
	}
	return b, err
}

// AppendRequest appends the request with this msgid and body to b.
func AppendRequest(b []byte, msgid uint32, body []byte) []byte {
	b = msgp.AppendArrayHeader(b, 4)
	b = msgp.AppendInt(b, 0)
	b = msgp.AppendUint32(b, msgid)
	return append(b, body...)
}

func appendValue(b []byte, value any, depth int) (_ []byte, err error) {
	if depth >= maxDepth {
		return nil, fmt.Errorf("the request has over %d levels", maxDepth)
	}
	var room [16]string
	switch value := value.(type) {
	case map[string]string:
		b = msgp.AppendMapHeader(b, uint32(len(value)))
		for _, key := range sortedKeys(room[:0], value) {
			b = msgp.AppendString(msgp.AppendString(b, key), value[key])
		}
	case map[string]any:
		b = msgp.AppendMapHeader(b, uint32(len(value)))
		for _, key := range sortedKeys(room[:0], value) {
			if b, err = appendValue(msgp.AppendString(b, key), value[key], depth+1); err != nil {
				return nil, err
			}
		}
	case []any:
		b = msgp.AppendArrayHeader(b, uint32(len(value)))
		for _, item := range value {
			if b, err = appendValue(b, item, depth+1); err != nil {
				return nil, err
			}
		}
	default:
		return msgp.AppendIntf(b, value)
	}
	return b, nil
}

func sortedKeys[V any](keys []string, m map[string]V) []string {
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// Clone returns a deep copy of params without the keys whose value is nil, which a node takes for absent.
func Clone(params Params) (clone Params, err error) {
	encoded, err := appendValue(nil, params, 2)
	if err == nil {
		err = Decode(encoded, func(v *Value) { clone, _ = v.Any().(Params) })
	}
	maps.DeleteFunc(clone, func(_ string, value any) bool { return value == nil })
	return clone, err
}
