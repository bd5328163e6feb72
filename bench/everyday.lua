-- The three limits of everyday.py in one Redis script, all or nothing, with the numbers of each in the answer.
-- KEYS: the key's bucket, the organisation's quota, the bucket for all.
-- ARGV: microseconds a token and burst of the first; the quota and its end in Unix ms; the first two for the third.
-- Returns {allowed, retry_after_us}, then remaining and reset_us of each limit.
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local stored = redis.call('MGET', KEYS[1], KEYS[2], KEYS[3])

local function bucket(state, interval, burst)
  local depth = math.max((tonumber(state) or now) - now, 0) + interval
  return depth, depth - interval * burst, math.floor(burst - depth / interval)
end

local key_depth, key_wait, key_left = bucket(stored[1], tonumber(ARGV[1]), tonumber(ARGV[2]))
local all_depth, all_wait, all_left = bucket(stored[3], tonumber(ARGV[5]), tonumber(ARGV[6]))
local quota_left, quota_reset = ARGV[3] - (stored[2] or 0) - 1, ARGV[4] * 1000 - now
local wait = math.max(key_wait, all_wait, quota_left < 0 and quota_reset or 0)
if wait <= 0 then
  redis.call('SET', KEYS[1], string.format('%.0f', now + key_depth), 'PX', math.ceil(key_depth / 1000) + 1)
  redis.call('SET', KEYS[3], string.format('%.0f', now + all_depth), 'PX', math.ceil(all_depth / 1000) + 1)
  if redis.call('INCR', KEYS[2]) == 1 then
    redis.call('PEXPIREAT', KEYS[2], ARGV[4])
  end
end
return {wait <= 0 and 1 or 0, wait, key_left, key_depth, quota_left, quota_reset, all_left, all_depth}
