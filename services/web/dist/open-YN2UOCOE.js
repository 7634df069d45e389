import{a}from"./chunk-DPD5F6UI.js";import"./chunk-UCMHGEGF.js";import"./chunk-OJMQXWWL.js";import"./chunk-KXXH6MWC.js";import"./chunk-SQE76S5B.js";export{a as open};
