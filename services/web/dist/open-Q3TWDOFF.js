import{a}from"./chunk-FTK5YVBG.js";import"./chunk-UCMHGEGF.js";import"./chunk-NGIKNUCI.js";import"./chunk-KXXH6MWC.js";import"./chunk-SQE76S5B.js";export{a as open};
