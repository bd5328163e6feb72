module interop

go 1.27

require github.com/ugorji/go/codec v1.3.2
