<?php
// Answers with the server, the request, the visitor and the digest of the body. With crash=SERVER, its worker dies there.
$request = "$_SERVER[REQUEST_METHOD] $_SERVER[REQUEST_URI]";
file_put_contents('/tmp/requests', "$request\n", FILE_APPEND);
if (($_GET['crash'] ?? '') === gethostname()) {
    posix_kill(getmypid(), 9);
}
echo gethostname(), " $request $_SERVER[REMOTE_ADDR] ", md5(file_get_contents('php://input'));
