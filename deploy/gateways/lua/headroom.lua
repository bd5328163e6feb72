-- A client of Headroom's forward auth for nginx's Lua module, OpenResty and Kong. It needs no other library.
--
--   nodes      the api addresses of a region's nodes, as "HOST:PORT". A name needs nginx's `resolver`
--   fail_open  whether requests pass when no node answers; default true
--   token      a token with the role check, if the nodes ask for one
--   tls_name   turns TLS on, for nodes with tls.api: the DNS name that their certificates must have. They are verified
--              against nginx's `lua_ssl_trusted_certificate`
--   timeout    milliseconds to wait for an answer, longer than the nodes' api.max_delay; default 6000
--   report     whether the status of each admitted request is reported, for penalties, breakers and refund_on;
--              default true
local Headroom = {}
Headroom.__index = Headroom

local CONNECT_MS = 250
local AVOID_S = 2 -- how long a node that has failed is tried last, before it is probed
local SENDERS_MAX = 32 -- timers of one worker that send reports and releases; nginx runs 256 at most
local BACKLOG_MAX = 4096 -- finished requests that wait for a sender
local ID_TTL_MS_MAX = 60000
local CLIENT_CLOSED = 499 -- nginx's status for a request without an outcome

-- The client's headers that are not passed on: they describe its connection or body, or are ours to set.
local DROPPED = {}
for name in ([[host connection keep-alive upgrade te expect content-length transfer-encoding x-headroom-token
               x-headroom-status x-forwarded-for x-forwarded-method x-forwarded-uri x-forwarded-host]]):gmatch("%S+") do
    DROPPED[name] = true
end

-- Headroom's headers that the client gets.
local SHOWN = {"RateLimit", "RateLimit-Policy", "Retry-After", "X-RateLimit-Limit", "X-RateLimit-Remaining",
               "X-RateLimit-Reset", "Access-Control-Allow-Origin", "Access-Control-Allow-Credentials",
               "Access-Control-Expose-Headers", "Vary"}

-- The checks of the requests in progress, by request_id(). An internal redirect gives a request a new ngx.ctx, but
-- nginx keeps the old one, and with it the entry, until the request ends.
local checks = setmetatable({}, {__mode = "v"})

local function request_id()
    return ngx.var.connection .. " " .. ngx.var.connection_requests
end

function Headroom.new(options)
    local nodes = {}
    for i, address in ipairs(options.nodes) do
        local host, port = address:match("^(.+):(%d+)$")
        assert(host, "headroom: a node must be HOST:PORT, not " .. address)
        nodes[i] = {host = host, port = tonumber(port)}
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
        token = options.token,
        report = options.report ~= false,
        backlog = {},
        senders = 0,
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

local function format_request(self, method, path, headers, body)
    local token = self.token and "X-Headroom-Token: " .. self.token .. "\r\n" or ""
    return {method, " ", path, " HTTP/1.1\r\nHost: headroom\r\n", token, headers,
            "Content-Length: ", #body, "\r\n\r\n", body}
end

-- Returns the response, or else nil and whether the node may have got the request.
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
    node.hangs = err == "timeout"
    if response and response.status < 500 then
        node.avoid_until = nil
        return response
    end
    node.avoid_until = ngx.now() + AVOID_S
    ngx.log(ngx.ERR, "headroom: ", node.host, ":", node.port, ": ", response and response.body or err)
    return nil, ok ~= nil
end

-- A node that has failed returns when it answers a probe, so that no client waits to find out that it still hangs.
local function probe(_, self, node)
    exchange(self, node, format_request(self, "GET", "/readyz", "", ""))
end

-- The nodes in turn, those that have failed last.
local function candidates(self)
    local sound, failed = {}, {}
    self.turn = self.turn + 1
    for i = 1, #self.nodes do
        local node = self.nodes[(self.turn + i) % #self.nodes + 1]
        table.insert(node.avoid_until and failed or sound, node)
        if node.avoid_until and node.avoid_until <= ngx.now() then
            node.avoid_until = ngx.now() + self.timeout / 1000 + AVOID_S
            ngx.timer.at(0, probe, self, node)
        end
    end
    for _, node in ipairs(failed) do
        table.insert(sound, node)
    end
    return sound
end

-- Returns nil if no node answers. Of the nodes that are known to hang it tries one, so an outage costs one timeout.
local function call(self, request, at_most_once)
    local has_waited = false
    for _, node in ipairs(candidates(self)) do
        if not (node.hangs and has_waited) then
            local response, is_sent = exchange(self, node, request)
            if response or (is_sent and at_most_once) then
                return response
            end
            has_waited = has_waited or node.hangs
        end
    end
end

local function as_list(values)
    return type(values) == "table" and values or {values}
end

-- The header lines from which a node reads the attributes of the current request.
local function describe_request()
    local var, headers = ngx.var, ngx.req.get_headers(0)
    local forwarded = table.concat(as_list(headers["x-forwarded-for"]), ",")
    local lines = {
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
    return table.concat(lines)
end

-- Asks about the current request. Returns the status (200: it may pass), headers for the client, and a denial's body.
function Headroom:check()
    local check = {headers = describe_request(), asked_at = ngx.now()}
    ngx.ctx.headroom, checks[request_id()] = check, check
    local response = call(self, format_request(self, "GET", "/v1/auth", check.headers, ""))
    if not response then
        return self.fail_open and 200 or 503, {}, ""
    end
    local headers = {["Content-Type"] = response.headers["Content-Type"]}
    for _, name in ipairs(SHOWN) do
        headers[name] = response.headers[name]
    end
    check.leases = response.headers["X-Headroom-Lease"]
    check.is_refundable = response.headers["X-Headroom-Refundable"] ~= nil
    check.is_admitted = response.status == 200
    return response.status, headers, response.body
end

-- For the server rewrite or the access phase: ends a request that is denied. An internal redirect is not checked again.
function Headroom:access()
    if ngx.is_subrequest or (ngx.req.is_internal() and checks[request_id()]) then
        return
    end
    if not ngx.var.request_uri then
        return -- the error_page of a request line that nginx could not read
    end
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

-- What follows the status, for limits with refund_on.
local function refund_options(self, check)
    if not check.refund_id then
        return check.is_refundable and ";cost=0" or ""
    end
    local ttl_ms = math.min(#self.nodes * self.timeout + 1000, ID_TTL_MS_MAX)
    local age_ms = math.max(math.ceil((ngx.now() - check.asked_at) * 1000), 0) + 1
    return (";id=%s;id_ttl_ms=%d;age_ms=%d"):format(check.refund_id, ttl_ms, age_ms)
end

local function finish(self, check)
    if check.status then
        local headers = {check.headers, "X-Headroom-Status: ", check.status, refund_options(self, check), "\r\n"}
        call(self, format_request(self, "POST", "/v1/outcome", headers, ""), not check.refund_id)
    end
    for lease in (check.leases or ""):gmatch("%x+") do
        call(self, format_request(self, "POST", "/v1/release", "", '{"lease":"' .. lease .. '"}'))
    end
end

local function send_backlog(_, self)
    self.senders = self.senders + 1
    while #self.backlog > 0 and self.senders <= SENDERS_MAX do
        local ok, err = pcall(finish, self, table.remove(self.backlog, 1))
        if not ok then
            ngx.log(ngx.ERR, "headroom: ", err)
        end
    end
    self.senders = self.senders - 1
end

-- For the log phase: reports the request's status, and frees the slots that it holds with the nodes' api.hold_slots.
function Headroom:log()
    local check = not ngx.is_subrequest and checks[request_id()]
    if not check or not check.is_admitted then
        return
    end
    check.status = self.report and ngx.status ~= CLIENT_CLOSED and ngx.status > 0 and ngx.status
    -- A client that hangs up within the response has a status, but gets no refund.
    check.refund_id = check.is_refundable and ngx.var.request_completion == "OK" and ngx.var.request_id
    if #self.backlog >= BACKLOG_MAX then
        ngx.log(ngx.ERR, "headroom: the nodes do not keep up; a report is dropped, and its slots are left to expire")
    elseif check.status or check.leases then
        table.insert(self.backlog, check)
    end
    if #self.backlog > 0 and self.senders < SENDERS_MAX then
        ngx.timer.at(0, send_backlog, self) -- this phase may not use sockets
    end
end

return Headroom
