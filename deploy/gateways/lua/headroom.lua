-- A client of Headroom's forward auth for nginx's Lua module, OpenResty and Kong. It needs no other library.
--
--   nodes      the api addresses of a region's nodes, as "HOST:PORT". A name needs nginx's `resolver`
--   fail_open  whether requests pass when no node answers; default true
--   token      a token with the role check, if the nodes ask for one
--   tls_name   turns TLS on, for nodes with tls.api: the DNS name that their certificates must have. They are verified
--              against nginx's `lua_ssl_trusted_certificate`
--   timeout    milliseconds to wait for an answer, longer than the nodes' api.max_delay; default 6000
local Headroom = {}
Headroom.__index = Headroom

local CONNECT_MS = 250
local AVOID_S = 2 -- how long a node that has failed is tried last

-- The client's headers that are not passed on: they describe its connection or body, or are ours to set.
local DROPPED = {}
for name in ([[host connection keep-alive upgrade te expect content-length transfer-encoding x-headroom-token
               x-forwarded-for x-forwarded-method x-forwarded-uri x-forwarded-host]]):gmatch("%S+") do
    DROPPED[name] = true
end

-- Headroom's headers that the client gets.
local SHOWN = {"RateLimit", "RateLimit-Policy", "Retry-After", "X-RateLimit-Limit", "X-RateLimit-Remaining",
               "X-RateLimit-Reset"}

function Headroom.new(options)
    local nodes = {}
    for i, address in ipairs(options.nodes) do
        local host, port = address:match("^(.+):(%d+)$")
        assert(host, "headroom: a node must be HOST:PORT, not " .. address)
        nodes[i] = {host = host, port = tonumber(port), avoid_until = 0}
        -- A pooled connection is not verified again, so each name has its own pool.
        nodes[i].options = {pool = "headroom " .. address .. " " .. (options.tls_name or "")}
    end
    assert(#nodes > 0, "headroom: nodes is empty")
    return setmetatable({
        nodes = nodes,
        turn = 0,
        fail_open = options.fail_open ~= false,
        tls_name = options.tls_name,
        timeout = options.timeout or 6000,
        common = "Host: headroom\r\n" .. (options.token and "X-Headroom-Token: " .. options.token .. "\r\n" or ""),
    }, Headroom)
end

local function read_response(socket)
    local head, err = socket:receiveuntil("\r\n\r\n")()
    local status = head and tonumber(head:match("^HTTP/1%.1 (%d+)"))
    if not status then
        return nil, err or "not an HTTP response"
    end
    local response = {status = status, headers = {}, body = ""}
    for name, value in head:gmatch("\r\n([^:]+): ([^\r]*)") do
        response.headers[name] = value
    end
    local length = tonumber(response.headers["Content-Length"]) or 0
    if length > 0 then
        response.body, err = socket:receive(length)
    end
    return response.body and response, err
end

local function exchange(self, node, request)
    local socket = ngx.socket.tcp()
    socket:settimeouts(CONNECT_MS, self.timeout, self.timeout)
    local response
    local ok, err = socket:connect(node.host, node.port, node.options)
    if ok and self.tls_name and socket:getreusedtimes() == 0 then
        socket:settimeout(self.timeout) -- a busy node may need longer than CONNECT_MS for this
        ok, err = socket:sslhandshake(false, self.tls_name, true)
    end
    if ok then
        ok, err = socket:send(request)
    end
    if ok then
        response, err = read_response(socket)
    end
    if response and response.headers["Connection"] ~= "close" then
        socket:setkeepalive()
    else
        socket:close()
    end
    if response and response.status >= 500 then
        return nil, response.body
    end
    return response, err
end

-- The nodes in turn, those that have just failed last. While all have, only one: an outage costs one timeout.
local function candidates(self)
    local sound, failed = {}, {}
    self.turn = self.turn + 1
    for i = 1, #self.nodes do
        local node = self.nodes[(self.turn + i) % #self.nodes + 1]
        table.insert(node.avoid_until > ngx.now() and failed or sound, node)
    end
    for i = 1, #sound > 0 and #failed or 1 do
        table.insert(sound, failed[i])
    end
    return sound
end

local function call(self, request)
    for _, node in ipairs(candidates(self)) do
        local response, err = exchange(self, node, request)
        node.avoid_until = response and 0 or ngx.now() + AVOID_S
        if response then
            return response
        end
        ngx.log(ngx.ERR, "headroom: ", node.host, ":", node.port, ": ", err)
    end
end

local function as_list(values)
    return type(values) == "table" and values or {values}
end

local function auth_request(self)
    local var, headers = ngx.var, ngx.req.get_headers(0)
    local forwarded = table.concat(as_list(headers["x-forwarded-for"]), ",")
    local lines = {
        "GET /v1/auth HTTP/1.1\r\n", self.common,
        "X-Forwarded-For: ", forwarded, ",", var.remote_addr, "\r\n",
        "X-Forwarded-Method: ", var.request_method, "\r\n",
        "X-Forwarded-Uri: ", var.request_uri, "\r\n",
        "X-Forwarded-Host: ", var.host, "\r\n",
    }
    for name, values in pairs(headers) do
        if not DROPPED[name] then
            for _, value in ipairs(as_list(values)) do
                lines[#lines + 1] = name .. ": " .. value .. "\r\n"
            end
        end
    end
    lines[#lines + 1] = "\r\n"
    return table.concat(lines)
end

-- Asks about the current request. Returns the status (200: it may pass), headers for the client, and a denial's body.
function Headroom:check()
    local response = call(self, auth_request(self))
    if not response then
        return self.fail_open and 200 or 503, {}, ""
    end
    local headers = {["Content-Type"] = response.headers["Content-Type"]}
    for _, name in ipairs(SHOWN) do
        headers[name] = response.headers[name]
    end
    ngx.ctx.headroom_leases = response.headers["X-Headroom-Lease"]
    return response.status, headers, response.body
end

-- For the access phase: ends a request that is denied.
function Headroom:access()
    local status, headers, body = self:check()
    for name, value in pairs(headers) do
        ngx.header[name] = value
    end
    if status ~= 200 then
        ngx.status = status
        ngx.header["Content-Length"] = #body
        ngx.print(body)
        return ngx.exit(ngx.HTTP_OK)
    end
end

local function release(_, self, leases)
    for lease in leases:gmatch("%x+") do
        local body = '{"lease":"' .. lease .. '"}'
        call(self, "POST /v1/release HTTP/1.1\r\n" .. self.common .. "Content-Length: " .. #body .. "\r\n\r\n" .. body)
    end
end

-- For the log phase: frees the request's concurrency slots, which it holds with the nodes' api.hold_slots.
function Headroom:log()
    if ngx.ctx.headroom_leases then
        ngx.timer.at(0, release, self, ngx.ctx.headroom_leases) -- this phase may not use sockets
    end
end

return Headroom
