-- The HAProxy action `http-request lua.headroom ADDRESS HEADER[,HEADER...]`: asks Headroom's forward auth, and answers
-- a request that is denied. For one that is admitted it sets txn.headroom_passed, txn.ratelimit and
-- txn.ratelimit_policy. If the balancer at ADDRESS reports that no node has decided, it sets txn.headroom_down. If the
-- call does not even reach the balancer, which clients can bring about, it sets nothing.
local TIMEOUT_MS = 20000 -- longer than the balancer needs to try every node
local timeout_ms = tonumber(os.getenv("HEADROOM_TIMEOUT_MS") or TIMEOUT_MS)

local SHOWN = {"content-type", "retry-after", "ratelimit", "ratelimit-policy", "x-ratelimit-limit",
               "x-ratelimit-remaining", "x-ratelimit-reset", "access-control-allow-origin",
               "access-control-allow-credentials", "access-control-expose-headers", "vary"}

-- HAProxy numbers a header's lines from 0.
local function lines_of(values)
    local lines = {}
    while values and values[#lines] do
        lines[#lines + 1] = values[#lines]
    end
    return lines
end

local function add_lines(headers, name, values)
    for _, line in ipairs(lines_of(values)) do
        if line ~= "" and not headers[name] then
            headers[name] = {line}
        elseif line ~= "" and line ~= headers[name][1] then
            headers[name][2] = line
        end
    end
end

-- Only Origin and the named headers are passed on, in two lines at most: the call must fit HAProxy's bounds whenever
-- the client's request does, or a client could make it fail. Headroom refuses a header whose lines differ.
local function headers_for(txn, names)
    local given = txn.http:req_get_headers()
    local forwarded = lines_of(given["x-forwarded-for"])
    forwarded[#forwarded + 1] = txn.f:src()
    local headers = {
        ["x-forwarded-for"] = {table.concat(forwarded, ",")},
        ["x-forwarded-method"] = {txn.sf:method()},
        ["x-forwarded-uri"] = {txn.sf:url()},
        ["x-forwarded-host"] = {lines_of(given["host"])[1] or "-"},
    }
    for name in ("origin," .. names):lower():gmatch("[^,]+") do
        local merged = name:gsub("%W", "_") -- as servers in the style of CGI read it, and all its other spellings
        for spelling, values in pairs(given) do
            if #spelling == #name and spelling:gsub("%W", "_") == merged then
                add_lines(headers, spelling == name and name or merged, values)
            end
        end
    end
    if headers["cookie"] then -- its lines may differ, and all of them count
        headers["cookie"] = {table.concat(lines_of(given["cookie"]), "; ")}
    end
    return headers
end

core.register_action("headroom", {"http-req"}, function(txn, address, names)
    local response = core.httpclient():get{
        url = "http://" .. address .. "/v1/auth", headers = headers_for(txn, names), timeout = timeout_ms}
    if not response or not response.status or response.status < 200 then
        return
    end
    local function header(name)
        return lines_of(response.headers[name])[1]
    end
    if response.status >= 500 then
        txn:set_var("txn.headroom_down", header("x-headroom-reached") ~= nil)
        return
    end
    if response.status == 200 then
        txn:set_var("txn.headroom_passed", true)
        if header("ratelimit") then
            txn:set_var("txn.ratelimit", header("ratelimit"))
            txn:set_var("txn.ratelimit_policy", header("ratelimit-policy"))
        end
        return
    end
    local reply = txn:reply{status = response.status, body = response.body}
    for _, name in ipairs(SHOWN) do
        if header(name) then
            reply:add_header(name, header(name))
        end
    end
    txn:done(reply)
end, 2)
